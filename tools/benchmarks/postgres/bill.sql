SELECT substr(id, 1, strpos(id, '-') + 3), sum(balance) FROM keyed_counters WHERE id LIKE '%-%' GROUP BY 1;
