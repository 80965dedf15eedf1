-- The journal's views. Change them here, and in docs/reference/journal-format.md: a journal that is opened for writing gets these
-- definitions if its own differ. The views in the numbered migrations are those of older files, and stay as they are.
-- A released view keeps its columns, as scripts rely on them. New facts go into new views.

-- One row per committed event of the groups that this node has, oldest first.
-- Numbers are cut out of the text, as `json_quote` keeps only 15 digits and the operator `->` needs SQLite 3.38.
CREATE VIEW events AS
SELECT
  j.position,
  CASE g.kind WHEN '' THEN 'directory' ELSE g.kind || '/' || g.number END AS shard,
  j.log_index AS "index",
  j.term,
  CASE g.kind WHEN '' THEN 'directory' ELSE g.kind END AS kind,
  j.entity,
  j.first_revision + e.key AS revision,
  CASE e.type WHEN 'object' THEN (SELECT t.key FROM json_each(e.value) AS t LIMIT 1) END AS type,
  CASE e.type
    WHEN 'object' THEN (
      SELECT CASE
        WHEN t.type IN ('null', 'true', 'false') THEN t.type
        WHEN typeof(t.value) = 'real' AND (SELECT count(*) FROM json_each(e.value)) = 1
          THEN rtrim(substr(e.value, length(rtrim(e.value, '0123456789+-.eE}')) + 1), '}')
        ELSE json_quote(t.value) END
      FROM json_each(e.value) AS t LIMIT 1)
    WHEN 'null' THEN 'null' WHEN 'true' THEN 'true' WHEN 'false' THEN 'false'
    ELSE CASE typeof(e.value)
      WHEN 'real' THEN trim(json_extract(j.events, e.fullkey, '$.none'), '[,nul]') ELSE json_quote(e.value) END
  END AS data,
  coalesce(j.request_key, printf('%016x', j.session_client) || '/' || j.request_number) AS request_id,
  strftime('%Y-%m-%dT%H:%M:%S', j.recorded_at / 1000, 'unixepoch') || printf('.%03dZ', j.recorded_at % 1000)
    AS recorded_at
FROM journal AS j
CROSS JOIN groups AS g ON g.replica = j.replica
CROSS JOIN json_each(
  CASE WHEN typeof(j.events) = 'text' AND json_valid(j.events) THEN j.events ELSE '[]' END) AS e
WHERE j.type = 2 AND j.log_index <= g.commit_index AND j.log_index >= g.first_index;

-- The rows of `events`, found through the index for `WHERE entity = …`. Rows after the last complete run are scanned.
CREATE VIEW entity_events AS
SELECT
  e.position, e.shard, e."index", e.term, e.kind, p.entity, e.revision, e.type, e.data, e.request_id, e.recorded_at
FROM index_runs AS r
CROSS JOIN entity_positions AS p ON p.run = r.last_position
CROSS JOIN json_each(p.distances) AS d
CROSS JOIN events AS e ON e.position = p.position - d.value
WHERE r.is_complete
UNION ALL
SELECT position, shard, "index", term, kind, entity, revision, type, data, request_id, recorded_at FROM events
WHERE position > (SELECT coalesce(max(last_position), 0) FROM index_runs WHERE is_complete);

-- Entity states as of each shard's newest checkpoint: its entry, its time, and how many entries were committed since.
CREATE VIEW entity_states AS
WITH shards AS MATERIALIZED (
  SELECT
    g.replica,
    CASE g.kind WHEN '' THEN 'directory' ELSE g.kind END AS kind,
    CASE g.kind WHEN '' THEN 'directory' ELSE g.kind || '/' || g.number END AS shard,
    c.log_index AS as_of_index,
    CASE WHEN json_valid(CAST(c.meta AS TEXT))
      THEN strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(CAST(c.meta AS TEXT), '$.now') / 1000.0, 'unixepoch') END AS as_of,
    g.commit_index - c.log_index AS entries_behind,
    EXISTS (SELECT 1 FROM staged_checkpoints AS p WHERE p.replica = g.replica AND p.is_complete) AS has_staged
  FROM groups AS g JOIN checkpoints AS c ON c.replica = g.replica)
SELECT g.kind, e.entity, e.revision, e.state, g.shard, g.as_of_index, g.as_of, g.entries_behind
FROM shards AS g CROSS JOIN entities AS e ON e.replica = g.replica
WHERE NOT g.has_staged
  OR NOT EXISTS (SELECT 1 FROM staged_states AS s WHERE s.replica = e.replica AND s.entity = e.entity)
UNION ALL
SELECT g.kind, s.entity, s.revision, s.state, g.shard, g.as_of_index, g.as_of, g.entries_behind
FROM shards AS g CROSS JOIN staged_states AS s ON s.replica = g.replica
WHERE g.has_staged;

-- Each counter's current balance: its stored state, plus the events since. A gap in the revisions means an erasure that no
-- checkpoint has yet. The halves of the amounts are added separately, as another order than the events' may overflow.
-- Windows, unlike GROUP BY, let SQLite pass `WHERE entity = …` on to the indexes.
CREATE VIEW counters AS
SELECT entity, CASE WHEN known = parts THEN ((high + (low >> 32)) << 32) | (low & 4294967295) END AS balance, revision
FROM (
  SELECT
    entity, revision, min(revision) OVER own AS oldest, max(revision) OVER own AS newest, count(*) OVER own AS parts,
    count(amount) OVER own AS known, sum(amount >> 32) OVER own AS high, sum(amount & 4294967295) OVER own AS low
  FROM (
    SELECT entity, revision + 0 AS revision, json_extract(state, '$.balance') AS amount FROM entity_states WHERE kind = 'counter'
    UNION ALL
    SELECT entity, revision + 0, json_extract(event, '$.incremented.by') FROM events_since_checkpoints WHERE kind = 'counter')
  WINDOW own AS (PARTITION BY entity))
WHERE revision = newest AND newest - oldest + 1 = parts AND revision > 0;

-- Each ledger's current balance, which its newest event or else its stored state has.
CREATE VIEW ledgers AS
SELECT entity, balance, revision
FROM (
  SELECT entity, balance, revision, max(revision) OVER (PARTITION BY entity) AS newest
  FROM (
    SELECT entity, revision + 0 AS revision, json_extract(state, '$.balance') AS balance FROM entity_states WHERE kind = 'ledger'
    UNION ALL
    SELECT entity, revision + 0, (SELECT json_extract(t.value, '$.balance') FROM json_each(event) AS t WHERE t.type = 'object')
    FROM events_since_checkpoints WHERE kind = 'ledger'))
WHERE revision = newest AND revision > 0;

-- The committed events that `entity_states` does not include yet, each as its whole JSON. Finds an entity as `entity_events` does.
CREATE VIEW events_since_checkpoints AS
SELECT g.kind, p.entity, j.first_revision + e.key AS revision, e.value AS event
FROM index_runs AS r
CROSS JOIN entity_positions AS p ON p.run = r.last_position
CROSS JOIN groups AS g ON g.replica = p.replica
CROSS JOIN checkpoints AS c ON c.replica = g.replica
CROSS JOIN json_each(p.distances) AS d
CROSS JOIN journal AS j ON j.position = p.position - d.value AND j.replica = p.replica
CROSS JOIN json_each(CASE WHEN typeof(j.events) = 'text' AND json_valid(j.events) THEN j.events ELSE '[]' END) AS e
WHERE r.is_complete AND j.type = 2 AND j.log_index > c.log_index AND j.log_index <= g.commit_index
UNION ALL
SELECT g.kind, j.entity, j.first_revision + e.key, e.value
FROM journal AS j
CROSS JOIN groups AS g ON g.replica = j.replica
CROSS JOIN checkpoints AS c ON c.replica = g.replica
CROSS JOIN json_each(CASE WHEN typeof(j.events) = 'text' AND json_valid(j.events) THEN j.events ELSE '[]' END) AS e
WHERE j.position > (SELECT coalesce(max(last_position), 0) FROM index_runs WHERE is_complete)
  AND j.type = 2 AND j.log_index > c.log_index AND j.log_index <= g.commit_index
  -- Not so in a range that was fetched from an archive, which has neither the states nor the earlier events.
  AND g.first_index <= c.log_index + 1;

-- One row per group that this node has.
CREATE VIEW shard_status AS
SELECT
  CASE g.kind WHEN '' THEN 'directory' ELSE g.kind || '/' || g.number END AS shard,
  g.group_id,
  g.term,
  g.vote,
  g.first_index,
  max(
    coalesce(t.last_index, 0), c.log_index, g.first_index - 1,
    coalesce(
      (SELECT s.first_index + s.count - 1 FROM segments AS s WHERE s.replica = g.replica
       ORDER BY s.first_index DESC LIMIT 1), 0)) AS last_index,
  g.commit_index,
  c.log_index AS checkpoint_index,
  c.configuration AS checkpoint_configuration
FROM groups AS g
JOIN checkpoints AS c ON c.replica = g.replica
LEFT JOIN (
  SELECT replica, max(log_index) AS last_index FROM journal
  WHERE position > (SELECT flushed_through FROM file) GROUP BY replica) AS t ON t.replica = g.replica
ORDER BY g.group_id;

-- What the shards have to do by themselves, as of each shard's newest checkpoint. One from below format floor 3 has it in `meta`.
-- A file gets this view and the three after it with `user_version` 7.
CREATE VIEW open_work AS
SELECT g.kind || '/' || g.number AS shard, g.kind, w.item FROM groups AS g CROSS JOIN work AS w ON w.replica = g.replica
UNION ALL
SELECT g.kind || '/' || g.number, g.kind, w.value
FROM groups AS g JOIN checkpoints AS c ON c.replica = g.replica
CROSS JOIN json_each(CASE WHEN json_valid(CAST(c.meta AS TEXT)) THEN CAST(c.meta AS TEXT) ELSE '{}' END, '$.work') AS w;

-- `parked`: why it waits for a person.
CREATE VIEW messages AS
SELECT
  w.shard, json_extract(w.item, '$.id') AS id, w.kind, json_extract(w.item, '$.entity') AS entity,
  json_extract(w.item, '$.order.tell.kind') AS to_kind, json_extract(w.item, '$.order.tell.id') AS to_entity,
  json_extract(w.item, '$.order.tell.command') AS command, json_extract(w.item, '$.order.tell.payload') AS payload,
  strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(w.item, '$.since') / 1000.0, 'unixepoch') AS sent_at, json_extract(w.item, '$.parked') AS parked
FROM open_work AS w
WHERE json_type(w.item, '$.order.tell') IS NOT NULL;

CREATE VIEW timers AS
SELECT
  w.shard, json_extract(w.item, '$.id') AS id, w.kind, json_extract(w.item, '$.entity') AS entity,
  json_extract(w.item, '$.order.timer.name') AS name, json_extract(w.item, '$.order.timer.command') AS command,
  json_extract(w.item, '$.order.timer.payload') AS payload,
  strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(w.item, '$.due') / 1000.0, 'unixepoch') AS due_at,
  json_extract(w.item, '$.order.timer.every') AS every_milliseconds, json_extract(w.item, '$.order.timer.schedule.cron') AS cron,
  json_extract(w.item, '$.order.timer.schedule.zone') AS zone, json_extract(w.item, '$.parked') AS parked
FROM open_work AS w
WHERE json_type(w.item, '$.order.timer') IS NOT NULL;

CREATE VIEW effects AS
SELECT
  w.shard, json_extract(w.item, '$.id') AS id, w.kind, json_extract(w.item, '$.entity') AS entity,
  json_extract(w.item, '$.order.perform.effect') AS effect, json_extract(w.item, '$.order.perform.payload') AS payload,
  strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(w.item, '$.since') / 1000.0, 'unixepoch') AS asked_at, json_extract(w.item, '$.parked') AS parked
FROM open_work AS w
WHERE json_type(w.item, '$.order.perform') IS NOT NULL;
