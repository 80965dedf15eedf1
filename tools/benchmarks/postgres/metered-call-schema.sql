-- Adds a rate limit, a quota and a usage counter for each customer to the tables of keyed-schema.sql.
INSERT INTO keyed_counters
  SELECT name || ':@' || i, 0, 0 FROM generate_series(0, :keys - 1) AS i, unnest(ARRAY['rate', 'quota', 'usage']) AS name;
ALTER TABLE keyed_counters ADD CHECK (balance <= 1000000000);
VACUUM ANALYZE keyed_counters;
-- An index scan locks a customer's rows in the order of their ids. Other scans use their physical order, and can deadlock.
ALTER DATABASE postgres SET enable_bitmapscan = off;
ALTER DATABASE postgres SET enable_seqscan = off;
