-- One transaction, one round trip: three counters change within their limits, and each stores an event under the call's key.
\set id random(0, :keys - 1)
\set a random(100000000000000000, 999999999999999999)
\set b random(100000000000000000, 999999999999999999)
WITH changed AS (
  UPDATE keyed_counters SET balance = balance + 1, revision = revision + 1
  WHERE id IN ('rate:@' || :id, 'quota:@' || :id, 'usage:@' || :id) RETURNING *
)
INSERT INTO keyed_events SELECT id, revision, :a || :b, '{"incremented":{"by":1}}', balance FROM changed RETURNING reply;
