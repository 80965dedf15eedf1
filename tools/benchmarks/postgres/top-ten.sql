SELECT id, balance FROM keyed_counters ORDER BY balance DESC, id LIMIT 10;
