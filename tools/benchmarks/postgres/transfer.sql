-- One transaction, one round trip: both accounts, and an event for each. Locked in order, so that no two wait for each other.
\set id random(1, :keys)
\set other 1 + (:id - 1 + random(1, :keys - 1)) % :keys
WITH locked AS (
  SELECT id FROM counters WHERE id IN (:id, :other) ORDER BY id FOR UPDATE
), changed AS (
  UPDATE counters AS c SET value = value + CASE WHEN c.id = :id THEN -1 ELSE 1 END, revision = revision + 1 FROM locked WHERE c.id = locked.id
  RETURNING c.id, revision, value
), recorded AS (
  INSERT INTO events (counter, revision, event)
  SELECT id, revision, CASE WHEN id = :id THEN '{"sent":{"cents":1,"to":"bench-1"}}' ELSE '{"deposited":{"cents":1}}' END FROM changed
)
SELECT value FROM changed WHERE id = :id;
