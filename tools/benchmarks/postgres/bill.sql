SELECT split_part(id, ':', 2), sum(balance) FROM keyed_counters WHERE id LIKE 'usage:%' GROUP BY 1;
