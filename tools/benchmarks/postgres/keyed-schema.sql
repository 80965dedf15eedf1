-- Counters with their history and keys. The one index on events finds both a key and a counter's events.
CREATE TABLE keyed_counters (id text PRIMARY KEY, balance bigint NOT NULL, revision bigint NOT NULL)
  WITH (fillfactor = 90);
CREATE TABLE keyed_events (
  counter text NOT NULL, revision bigint NOT NULL, key text NOT NULL, event text NOT NULL, reply bigint NOT NULL,
  recorded_at timestamptz NOT NULL DEFAULT now(), UNIQUE (counter, key));
INSERT INTO keyed_counters SELECT 'bench-' || i, 1, 1 FROM generate_series(0, :keys - 1) AS i;
VACUUM ANALYZE keyed_counters;
CHECKPOINT;
