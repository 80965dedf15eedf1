SELECT sum(balance) FROM keyed_counters;
