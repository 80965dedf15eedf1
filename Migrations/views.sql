-- The journal's views. Change them here, and in docs/reference/sql-views.md: a journal that is opened for writing gets these
-- definitions if its own differ. The views in the numbered migrations are those of older files, and stay as they are.
-- A released view keeps its columns in their order, as scripts rely on them, so a new column goes at the end. Those named
-- `internal_…` are only steps of other views, and may change.
-- A computed column needs a CAST: without a type, SQLite does not convert a text that a number is compared with.
-- DuckDB knows only the types of tables' columns. In `(SELECT number UNION ALL SELECT id FROM file)`, the first row is the
-- value, and the second lends it such a type.
-- NOT INDEXED keeps SQLite from indexing the whole table `journal` for one query, instead of reading a range of it.
-- The views named `local_…` show what the file has. Those without that prefix are at the end, and fail if it is not whole.

-- One row per committed event of the groups that this node has, oldest first.
-- Numbers are cut out of the text, as `json_quote` keeps only 15 digits and the operator `->` needs SQLite 3.38.
CREATE VIEW events AS
SELECT
  j.position,
  CAST(CASE g.kind WHEN '' THEN 'directory' ELSE g.kind || '/' || g.number END AS TEXT) AS shard,
  j.log_index AS "index",
  j.term,
  CAST(CASE g.kind WHEN '' THEN 'directory' ELSE g.kind END AS TEXT) AS kind,
  j.entity,
  (SELECT CAST(j.first_revision + e.key AS INTEGER) UNION ALL SELECT id FROM file) AS revision,
  CAST(CASE e.type WHEN 'object' THEN (SELECT t.key FROM json_each(e.value) AS t LIMIT 1) END AS TEXT) AS type,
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
  CAST(coalesce(j.request_key, printf('%016x', j.session_client) || '/' || j.request_number) AS TEXT) AS request_id,
  CAST(strftime('%Y-%m-%dT%H:%M:%S', j.recorded_at / 1000, 'unixepoch') || printf('.%03dZ', j.recorded_at % 1000) AS TEXT)
    AS recorded_at
FROM journal AS j
CROSS JOIN groups AS g ON g.replica = j.replica
CROSS JOIN json_each(CASE WHEN typeof(j.events) = 'text' AND json_valid(j.events) THEN j.events ELSE '[]' END) AS e
WHERE j.type = 2 AND j.log_index <= g.commit_index AND j.log_index >= g.first_index;

-- The entities' events that this node has stored, but does not know to be committed. The columns are those of `events`.
CREATE VIEW unconfirmed_events AS
SELECT
  j.position,
  CAST(g.kind || '/' || g.number AS TEXT) AS shard,
  j.log_index AS "index",
  j.term,
  g.kind,
  j.entity,
  (SELECT CAST(j.first_revision + e.key AS INTEGER) UNION ALL SELECT id FROM file) AS revision,
  CAST(CASE e.type WHEN 'object' THEN (SELECT t.key FROM json_each(e.value) AS t LIMIT 1) END AS TEXT) AS type,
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
  CAST(coalesce(j.request_key, printf('%016x', j.session_client) || '/' || j.request_number) AS TEXT) AS request_id,
  CAST(strftime('%Y-%m-%dT%H:%M:%S', j.recorded_at / 1000, 'unixepoch') || printf('.%03dZ', j.recorded_at % 1000) AS TEXT)
    AS recorded_at
FROM journal AS j
CROSS JOIN groups AS g ON g.replica = j.replica
CROSS JOIN json_each(CASE WHEN typeof(j.events) = 'text' AND json_valid(j.events) THEN j.events ELSE '[]' END) AS e
WHERE j.type = 2 AND j.log_index > g.commit_index AND g.kind != ''
  AND j.position >= (
    SELECT min(coalesce(b.first_position, 0)) FROM groups AS g LEFT JOIN view_bounds AS b ON b.replica = g.replica
    WHERE g.replica NOT NULL);

-- The cluster's groups according to this file's copy of the directory, which is group 0. No rows without a whole copy.
-- A replica that does not vote is still being copied, or has been left behind. A backup has the highest node number.
CREATE VIEW internal_shards AS
WITH replicas AS MATERIALIZED (
  SELECT
    g.replica, g.group_id, c.log_index AS checkpoint_index, coalesce(b.first_position, 0) AS first_position, b.is_behind,
    g.first_index <= c.log_index + 1 AND b.has_gaps IS NOT 1 AS is_whole
  FROM groups AS g JOIN checkpoints AS c ON c.replica = g.replica LEFT JOIN view_bounds AS b ON b.replica = g.replica),
directory AS MATERIALIZED (SELECT * FROM replicas WHERE group_id = 0 AND is_whole),
directory_events AS MATERIALIZED (
  SELECT j.log_index, e.value AS event
  FROM directory AS r
  CROSS JOIN journal AS j NOT INDEXED
    ON j.position >= r.first_position AND j.replica = r.replica AND j.log_index > r.checkpoint_index
  CROSS JOIN json_each(CASE WHEN typeof(j.events) = 'text' AND json_valid(j.events) THEN j.events ELSE '[]' END) AS e
  WHERE j.type = 2 AND e.type = 'object'),
-- Each shard with the voters that the directory has recorded last. Only its first row has its kind.
shards AS MATERIALIZED (
  SELECT group_id, group_concat(kind) AS kind, voters, max(log_index)
  FROM (
    SELECT
      json_extract(s.value, '$.group') AS group_id, json_extract(s.value, '$.kind') AS kind,
      json_extract(s.value, '$.reported.voters') AS voters, 0 AS log_index
    FROM directory AS r CROSS JOIN entities AS e ON e.replica = r.replica
    CROSS JOIN json_each(CASE WHEN json_valid(e.state) THEN e.state ELSE '{}' END, '$.shards') AS s
    UNION ALL
    SELECT json_extract(event, '$.kindRegistered.firstGroup') + s.key, json_extract(event, '$.kindRegistered.name'), s.value, log_index
    FROM directory_events CROSS JOIN json_each(event, '$.kindRegistered.voters') AS s
    UNION ALL
    SELECT json_extract(s.value, '$.group'), NULL, json_extract(s.value, '$.voters'), log_index
    FROM directory_events CROSS JOIN json_each(coalesce(
      json_extract(event, '$.configurationsReported.configurations'), json_extract(event, '$.recovered.recovery.takeovers'))) AS s)
  WHERE group_id != 0 GROUP BY group_id)
-- A voter without a row in `groups` has yet to create a new shard, so it only lags. A removed replica leaves its row.
SELECT
  s.group_id, s.kind, r.is_whole IS NOT 1 OR r.is_behind IS 1 AS is_behind,
  CASE
    WHEN f.node = 4294967295 THEN r.is_whole IS NOT 1
    WHEN f.node NOT IN (SELECT value FROM json_each(s.voters)) THEN 1
    ELSE r.is_whole IS NOT 1 AND s.group_id IN (SELECT group_id FROM groups) END AS is_absent
FROM shards AS s LEFT JOIN replicas AS r ON r.group_id = s.group_id CROSS JOIN file AS f
UNION ALL
SELECT 0, '', 0, 0 FROM directory WHERE checkpoint_index > 0 OR EXISTS (SELECT 1 FROM directory_events);

-- One row: whether the other views have all that the node knew of, and if not, what they lack.
CREATE VIEW journal_status AS
WITH replicas AS MATERIALIZED (
  SELECT
    g.replica, g.group_id, g.kind || '/' || g.number AS shard, g.commit_index, c.log_index AS checkpoint_index,
    coalesce(b.first_position, 0) AS first_position,
    max(c.log_index, coalesce(b.erased_through, 0)) AS erased_through,
    g.first_index > 1 AND g.group_id != 0 AND b.has_gaps IS NOT 1 AS is_trimmed,
    -- A fetch that skips records cannot match messages with their completions. One that only ends early can.
    b.has_gaps IS NOT 1 OR b.is_behind AS has_all_actions,
    CASE WHEN json_valid(CAST(c.meta AS TEXT)) THEN json_extract(CAST(c.meta AS TEXT), '$.now') END AS checkpoint_time,
    coalesce(CASE WHEN json_valid(CAST(c.meta AS TEXT)) THEN json_extract(CAST(c.meta AS TEXT), '$.nextWork') END, 1) AS next_work
  FROM groups AS g JOIN checkpoints AS c ON c.replica = g.replica LEFT JOIN view_bounds AS b ON b.replica = g.replica),
since_checkpoints AS MATERIALIZED (
  SELECT
    max(j.recorded_at) AS newest,
    max(instr(j.actions, '"tell"')) AS may_have_messages,
    count(*) FILTER (WHERE j.entity = '' AND j.log_index > r.erased_through AND instr(j.actions, '{"erase":')) AS erasures
  FROM journal AS j CROSS JOIN replicas AS r ON r.replica = j.replica
  WHERE j.position >= (SELECT min(first_position) FROM replicas) AND r.group_id != 0),
-- The actions since the checkpoints. An erased entry has none, but its third and fourth bytes from the end count its work.
-- A file without checkpoints has them for its whole history, and SQLite moves them to temporary files. So they are
-- collected only if there are messages to count, and without their payloads.
actions AS MATERIALIZED (
  SELECT
    r.shard, j.log_index, a.key AS place, j.term / 1000000000 AS epoch, r.next_work, t.key AS name,
    CASE WHEN t.key = 'park' THEN json_extract(t.value, '$.work') WHEN t.key IN ('done', 'retry', 'drop') THEN t.value END AS work,
    CASE
      WHEN t.key IN ('tell', 'timer', 'perform') THEN 1
      WHEN t.key = 'lineage' THEN 1 << 32
      WHEN t.key = 'erased' THEN (
        SELECT sum(instr('123456789ABCDEF', substr(hex(substr(j.events, -4, 2)), key + 1, 1)) * value) FROM json_each('[16,1,4096,256]'))
      ELSE 0 END AS numbers
  FROM journal AS j CROSS JOIN replicas AS r ON r.replica = j.replica
  CROSS JOIN json_each(CASE WHEN typeof(j.events) = 'blob' THEN '[{"erased":0}]' WHEN json_valid(j.actions) THEN j.actions ELSE '[]' END) AS a
  CROSS JOIN json_each(CASE a.type WHEN 'object' THEN a.value ELSE '{}' END) AS t
  WHERE j.position >= (SELECT min(first_position) FROM replicas) AND j.type = 2 AND (j.actions NOT NULL OR typeof(j.events) = 'blob')
    AND r.group_id != 0 AND r.has_all_actions AND j.log_index > r.checkpoint_index AND j.log_index <= r.commit_index
    AND (SELECT may_have_messages OR EXISTS (SELECT 1 FROM open_work WHERE instr(item, '"tell":')) FROM since_checkpoints)),
-- Each step of a message. Later actions name it by its number, which follows from counting as a shard does.
message_steps AS (
  SELECT shard, json_extract(item, '$.id') AS id, 0 AS log_index, 1 AS is_sent, json_type(item, '$.parked') IS NULL AS is_open
  FROM open_work WHERE instr(item, '"tell":') AND json_type(item, '$.order.tell') NOT NULL
  UNION ALL
  SELECT shard, id, log_index, 1, 1
  FROM (
    SELECT
      shard, log_index, name,
      max(next_work, epoch << 40) - 1 + sum(numbers) OVER (PARTITION BY shard, epoch ORDER BY log_index, place) AS id
    FROM actions WHERE numbers > 0 AND EXISTS (SELECT 1 FROM actions WHERE name = 'tell'))
  WHERE name = 'tell'
  UNION ALL
  SELECT a.shard, n.value, a.log_index, 0, a.name = 'retry'
  FROM actions AS a CROSS JOIN json_each(a.work) AS n),
-- What a node stores instead of a state while it does not run the kind. A real state of `null` has a version.
-- This reads all states, so it is separate from `facts`, which every column needs.
placeholder_rows AS MATERIALIZED (
  SELECT count(*) AS total FROM (
    SELECT e.replica, e.entity FROM replicas AS r CROSS JOIN entities AS e ON e.replica = r.replica
    WHERE e.state = 'null' AND coalesce(e.version, 0) = 0
    UNION
    SELECT replica, entity FROM staged_states WHERE state = 'null' AND coalesce(version, 0) = 0)),
facts AS MATERIALIZED (
  SELECT
    (SELECT count(*) FROM (SELECT sum(is_sent) AS sent, is_open, max(log_index) FROM message_steps GROUP BY shard, id)
     WHERE sent AND is_open) AS messages,
    (SELECT count(*) FROM unconfirmed_events) AS unconfirmed,
    erasures + (SELECT count(*) FROM scrubs WHERE replica IN (SELECT replica FROM replicas)) AS erasures,
    (SELECT CASE WHEN min(group_id) = 0 THEN sum(is_absent OR is_behind) END FROM internal_shards) AS missing,
    (SELECT count(*) FROM replicas WHERE is_trimmed) AS trimmed,
    nullif(max(coalesce(newest, 0), (SELECT coalesce(max(checkpoint_time), 0) FROM replicas)), 0) AS newest
  FROM since_checkpoints)
-- A node that has peers cannot know what they have committed without it.
SELECT
  (SELECT CAST(
     unconfirmed = 0 AND erasures = 0 AND missing IS 0 AND messages = 0 AND total = 0
       AND CASE WHEN NOT EXISTS (SELECT 1 FROM peers) THEN 1 END AS INTEGER)
   FROM placeholder_rows UNION ALL SELECT id FROM file) AS complete,
  (SELECT CAST(unconfirmed AS INTEGER) UNION ALL SELECT id FROM file) AS unconfirmed_events,
  (SELECT CAST(erasures AS INTEGER) UNION ALL SELECT id FROM file) AS erasures_under_way,
  (SELECT CAST(missing AS INTEGER) UNION ALL SELECT id FROM file) AS shards_missing,
  CAST(strftime('%Y-%m-%dT%H:%M:%S', newest / 1000, 'unixepoch') || printf('.%03dZ', newest % 1000) AS TEXT) AS newest_entry_at,
  (SELECT CAST(trimmed AS INTEGER) UNION ALL SELECT id FROM file) AS shards_trimmed,
  (SELECT CAST(messages AS INTEGER) UNION ALL SELECT id FROM file) AS messages_under_way,
  (SELECT CAST(total AS INTEGER) FROM placeholder_rows UNION ALL SELECT id FROM file) AS placeholders
FROM facts;

-- Where each entity's entries are, found through the index for `WHERE entity = …`. Rows after the last complete run are
-- scanned. SQLite computes every column of a UNION ALL, so the expensive ones are added outside of it.
CREATE VIEW internal_positions AS
SELECT p.entity, p.replica, p.position - d.value AS position
FROM index_runs AS r
CROSS JOIN entity_positions AS p ON p.run = r.last_position
CROSS JOIN json_each(p.distances) AS d
WHERE r.is_complete
UNION ALL
SELECT entity, replica, position + 0 FROM journal NOT INDEXED
WHERE position > (SELECT coalesce(max(last_position), 0) FROM index_runs WHERE is_complete);

-- The rows of `events`, found by entity.
CREATE VIEW local_entity_events AS
SELECT
  e.position, e.shard, e."index", e.term, e.kind, p.entity, e.revision, e.type, e.data, e.request_id, e.recorded_at
FROM internal_positions AS p CROSS JOIN events AS e ON e.position = p.position;

-- The rows of `entity_events`, with the name of the token or certificate that sent the command.
CREATE VIEW local_entity_history AS
SELECT
  e.*,
  (SELECT CAST(CASE WHEN json_valid(j.metadata) THEN json_extract(j.metadata, '$.caller') END AS TEXT)
   FROM journal AS j WHERE j.position = e.position UNION ALL SELECT name FROM file) AS caller
FROM local_entity_events AS e;

-- Entity states as of each shard's newest checkpoint: its entry, its time, and how many entries were committed since.
CREATE VIEW local_entity_states AS
WITH shards AS MATERIALIZED (
  SELECT
    g.replica,
    CAST(CASE g.kind WHEN '' THEN 'directory' ELSE g.kind END AS TEXT) AS kind,
    CAST(CASE g.kind WHEN '' THEN 'directory' ELSE g.kind || '/' || g.number END AS TEXT) AS shard,
    c.log_index AS as_of_index,
    CAST(CASE WHEN json_valid(CAST(c.meta AS TEXT))
      THEN strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(CAST(c.meta AS TEXT), '$.now') / 1000.0, 'unixepoch') END AS TEXT) AS as_of,
    (SELECT CAST(g.commit_index - c.log_index AS INTEGER) UNION ALL SELECT id FROM file) AS entries_behind,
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

-- The committed events that `entity_states` does not include yet, each as its whole JSON. Finds an entity as `entity_events` does.
CREATE VIEW events_since_checkpoints AS
WITH shards AS MATERIALIZED (
  SELECT
    g.replica, g.kind, g.commit_index, c.log_index AS checkpoint_index, coalesce(b.first_position, 0) AS first_position,
    EXISTS (SELECT 1 FROM staged_checkpoints AS p WHERE p.replica = g.replica AND p.is_complete) AS has_staged
  FROM groups AS g JOIN checkpoints AS c ON c.replica = g.replica LEFT JOIN view_bounds AS b ON b.replica = g.replica
  -- Not so in a range that was fetched from an archive, which has neither the states nor the earlier events.
  WHERE g.first_index <= c.log_index + 1 AND b.has_gaps IS NOT 1),
kinds AS MATERIALIZED (SELECT kind, min(first_position) AS first_position FROM shards GROUP BY kind)
SELECT
  k.kind, p.entity, (SELECT CAST(j.first_revision + e.key AS INTEGER) UNION ALL SELECT id FROM file) AS revision, e.value AS event
FROM kinds AS k
CROSS JOIN index_runs AS r ON r.last_position >= k.first_position
CROSS JOIN entity_positions AS p ON p.run = r.last_position
CROSS JOIN shards AS g ON g.replica = p.replica AND g.kind = k.kind AND p.position >= g.first_position
CROSS JOIN json_each(p.distances) AS d
CROSS JOIN journal AS j ON j.position = p.position - d.value AND j.replica = p.replica
CROSS JOIN json_each(CASE WHEN typeof(j.events) = 'text' AND json_valid(j.events) THEN j.events ELSE '[]' END) AS e
WHERE r.is_complete AND j.type = 2 AND j.log_index > g.checkpoint_index AND j.log_index <= g.commit_index
UNION ALL
SELECT k.kind, j.entity, CAST(j.first_revision + e.key AS INTEGER), e.value
FROM kinds AS k
CROSS JOIN journal AS j NOT INDEXED
  ON j.position >= max(k.first_position, (SELECT coalesce(max(last_position), 0) + 1 FROM index_runs WHERE is_complete))
CROSS JOIN shards AS g ON g.replica = j.replica AND g.kind = k.kind
CROSS JOIN json_each(CASE WHEN typeof(j.events) = 'text' AND json_valid(j.events) THEN j.events ELSE '[]' END) AS e
WHERE j.type = 2 AND j.log_index > g.checkpoint_index AND j.log_index <= g.commit_index
UNION ALL
-- Events that the node could not apply, as it does not run the kind, lie beside the state: in one array, or one for each version.
SELECT
  s.kind, s.entity,
  CAST(s.revision + 1 + e.key + (
    SELECT coalesce(sum(json_array_length(o.value)), 0) FROM json_each(s.runs) AS o WHERE o.id < v.id) AS INTEGER),
  e.value
FROM (
  SELECT g.kind, s.entity, s.revision, iif(s.unapplied GLOB '{*', s.unapplied, '[' || s.unapplied || ']') AS runs
  FROM shards AS g CROSS JOIN entities AS s ON s.replica = g.replica
  WHERE s.unapplied NOT NULL
    AND NOT (g.has_staged AND EXISTS (SELECT 1 FROM staged_states AS t WHERE t.replica = s.replica AND t.entity = s.entity))
  UNION ALL
  SELECT g.kind, s.entity, s.revision, iif(s.unapplied GLOB '{*', s.unapplied, '[' || s.unapplied || ']') AS runs
  FROM shards AS g CROSS JOIN staged_states AS s ON s.replica = g.replica
  WHERE s.unapplied NOT NULL AND g.has_staged) AS s
CROSS JOIN json_each(s.runs) AS v
CROSS JOIN json_each(v.value) AS e;

-- The views of counters and ledgers follow. Each has two parts: it returns the states of unchanged entities as they are
-- stored, and applies the events since the checkpoint to the others. Only that second part sorts its rows.
-- SQLite passes `WHERE entity = …` on to the indexes of both parts, as long as they keep these rules:
-- - They use windows with `PARTITION BY entity` instead of GROUP BY, and UNION ALL instead of EXCEPT.
-- - A SELECT with a window is a subquery in FROM. It is never directly a part of a UNION ALL, nor, because of
--   SQLite 3.37 and 3.38, of a WITH.
-- `+ 0` and a unary `+` remove a column's type, so that it is the same in all parts of a UNION ALL. SQLite optimizes
-- less if the types differ.
-- The `tag` is the first of the ID's colon-separated parts that begins with `@`, as in Swift's `Sharding.tag`.

-- The rows of `entity_states` for counters and ledgers. If `is_current` is 1, `events_since_checkpoints` has no row for
-- the entity. If it is 0, there may be such rows.
CREATE VIEW internal_states AS
-- Step 1: choose the shards whose changed IDs are listed, beginning with those that have the fewest new entries.
-- Even a query for one ID has to build that list. The limit of 20,000 entries keeps this to some hundredths of a second.
-- In the remaining shards, every state counts as changed.
WITH shards AS MATERIALIZED (
  SELECT
    g.replica, g.kind, g.commit_index, c.log_index AS checkpoint_index, coalesce(b.first_position, 0) AS first_position,
    g.commit_index = c.log_index AS is_idle,
    sum(g.commit_index - c.log_index) OVER (ORDER BY g.commit_index - c.log_index, g.replica) <= 20000 AS is_listed,
    EXISTS (SELECT 1 FROM staged_checkpoints AS p WHERE p.replica = g.replica AND p.is_complete) AS has_staged
  FROM groups AS g JOIN checkpoints AS c ON c.replica = g.replica LEFT JOIN view_bounds AS b ON b.replica = g.replica
  WHERE g.kind IN ('counter', 'ledger')),
-- Step 2: list the IDs in those shards' committed entries after the checkpoint. An erased entry has no ID.
changed AS NOT MATERIALIZED (
  SELECT j.entity
  FROM journal AS j NOT INDEXED CROSS JOIN shards AS g ON g.replica = j.replica
  WHERE j.position >= (SELECT min(first_position) FROM shards WHERE is_listed AND NOT is_idle)
    AND g.is_listed AND j.log_index > g.checkpoint_index AND j.log_index <= g.commit_index AND j.entity NOT NULL)
-- Step 3: mark the states. One with `unapplied` events is not current, even in an idle shard.
SELECT
  g.kind, e.entity, e.revision, e.state,
  CASE WHEN e.unapplied NOT NULL OR NOT g.is_listed THEN 0 WHEN g.is_idle THEN 1 ELSE e.entity NOT IN changed END AS is_current
FROM shards AS g CROSS JOIN entities AS e ON e.replica = g.replica
WHERE NOT g.has_staged
  OR NOT EXISTS (SELECT 1 FROM staged_states AS s WHERE s.replica = e.replica AND s.entity = e.entity)
UNION ALL
-- States are staged only briefly, and only if they have changed lately, so they are not checked.
SELECT g.kind, s.entity, s.revision, s.state, 0
FROM shards AS g CROSS JOIN staged_states AS s ON s.replica = g.replica
WHERE g.has_staged;

-- Each counter's current balance: its stored state, plus the events since.
CREATE VIEW local_counters AS
-- Step 1: a changed counter has one term for its state, and one for each event.
-- The state `{}` is a placeholder from a node that does not run the kind.
WITH terms AS (
  SELECT entity, revision + 0 AS revision, json_extract(state, '$.balance') AS amount FROM internal_states
  WHERE kind = 'counter' AND NOT is_current AND state != '{}'
  UNION ALL
  SELECT entity, revision + 0, json_extract(event, '$.incremented.by') FROM events_since_checkpoints WHERE kind = 'counter'),
-- Step 2: add up each counter's terms, from the newest backwards. In this order a sum may overflow although the balance
-- never did, so the upper and the lower 32 bits are added separately. 4294967295 is the mask of the lower ones.
-- An erasure leaves a gap in the revisions, after which the ID starts again at 0. So take the sum that has no gap among
-- its terms, and cannot be extended by an older one. The balance is NULL if a term has no amount.
changed AS (
  SELECT entity, CASE WHEN known = parts THEN ((high + (low >> 32)) << 32) | (low & 4294967295) END AS balance, newest
  FROM (
    SELECT
      entity, revision, lead(revision) OVER back AS older, max(revision) OVER back AS newest, count(*) OVER back AS parts,
      count(amount) OVER back AS known, sum(amount >> 32) OVER back AS high, sum(amount & 4294967295) OVER back AS low
    FROM terms
    WINDOW back AS (PARTITION BY entity ORDER BY revision DESC ROWS UNBOUNDED PRECEDING))
  WHERE newest - revision + 1 = parts AND older IS NOT revision - 1)
-- Step 3: add the unchanged counters. Revision 0 means that there has been no event.
SELECT
  entity,
  (SELECT CAST(balance AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
  (SELECT CAST(revision AS INTEGER) UNION ALL SELECT id FROM file) AS revision,
  (SELECT CAST(substr(entity, nullif(instr(':' || entity, ':@'), 0), instr(substr(entity, instr(':' || entity, ':@')) || ':', ':') - 1)
   AS TEXT) UNION ALL SELECT name FROM file) AS tag
FROM (
  SELECT entity, json_extract(state, '$.balance') AS balance, revision + 0 AS revision FROM internal_states
  WHERE kind = 'counter' AND is_current AND state != '{}' AND revision > 0
  UNION ALL
  SELECT entity, balance, newest FROM changed WHERE newest > 0);

-- One row per committed event, with what the histories of counters and ledgers have in common. `path` locates the event
-- in `events`. Most entries have a single one, and are not split.
CREATE VIEW internal_changes AS
SELECT
  g.kind, p.entity, j.events, j.reply, j.actions, coalesce(e.fullkey, '$[0]') AS path, coalesce(e.key, 0) AS place,
  (SELECT CAST(j.first_revision + coalesce(e.key, 0) AS INTEGER) UNION ALL SELECT id FROM file) AS revision,
  (SELECT CAST(strftime('%Y-%m-%dT%H:%M:%fZ', j.recorded_at / 1000.0, 'unixepoch') AS TEXT) UNION ALL SELECT name FROM file) AS time,
  j.request_key AS key,
  (SELECT CAST(CASE WHEN json_valid(j.metadata) THEN json_extract(j.metadata, '$.caller') END AS TEXT)
   UNION ALL SELECT name FROM file) AS caller,
  (SELECT CAST(substr(p.entity, nullif(instr(':' || p.entity, ':@'), 0), instr(substr(p.entity, instr(':' || p.entity, ':@')) || ':', ':') - 1)
   AS TEXT) UNION ALL SELECT name FROM file) AS tag
FROM internal_positions AS p
CROSS JOIN groups AS g ON g.replica = p.replica
CROSS JOIN journal AS j ON j.position = p.position
LEFT JOIN json_each(CASE WHEN instr(j.events, '},') THEN j.events END) AS e
WHERE j.type = 2 AND j.log_index BETWEEN g.first_index AND g.commit_index AND typeof(j.events) = 'text' AND j.events != '[]';

-- One row per change of a counter.
-- The cause and the balance follow from the event's own entry, by the rules of `CounterChange` in Swift. So trimming and
-- erasure cannot make them wrong, and no rows have to be sorted.
CREATE VIEW local_counter_history AS
-- Step 1: classify the entries. Only `set` cancels the expiry, and the expiry is a counter's only timer.
WITH changes AS (
  SELECT
    *, json_extract(events, path || '.incremented.by') AS amount,
    CASE
      WHEN reply IS NOT CAST(CAST(reply AS INTEGER) AS TEXT) THEN CASE WHEN instr(actions, '[{"done":') = 1 THEN 'expire' END
      WHEN instr(actions, '[{"cancel":"expiry"}') = 1 THEN 'set'
      ELSE 'add' END AS cause
  FROM internal_changes WHERE kind = 'counter')
-- Step 2: an addition replies with the new balance, `set` replies with the previous one, and an expiry ends at 0.
-- If a change does not fit into 64 bits, `set` has up to three events, and an expiry has two.
SELECT
  entity, revision, time,
  (SELECT CAST(amount AS INTEGER) UNION ALL SELECT id FROM file) AS amount,
  (SELECT CAST(CASE cause
     WHEN 'add' THEN reply
     WHEN 'set' THEN reply + iif(place > 0, json_extract(events, '$[0].incremented.by'), 0)
       + iif(place > 1, json_extract(events, '$[1].incremented.by'), 0) + amount
     WHEN 'expire' THEN -iif(place = 0, coalesce(json_extract(events, '$[1].incremented.by'), 0), 0)
     END AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
  (SELECT CAST(cause AS TEXT) UNION ALL SELECT name FROM file) AS cause,
  key, caller, tag
FROM changes;

-- One row per change of a ledger's balance. The other events only concern holds, messages and the start of a window.
CREATE VIEW local_ledger_history AS
WITH changes AS (
  SELECT *, substr(event, 3, instr(event, '":') - 3) AS type
  FROM (SELECT *, iif(instr(events, '},'), json_extract(events, path), substr(events, 2)) AS event FROM internal_changes)
  WHERE kind = 'ledger')
SELECT
  entity, revision, time,
  (SELECT CAST(json_extract(events, path || '.' || type || '.by') AS INTEGER) UNION ALL SELECT id FROM file) AS amount,
  (SELECT CAST(json_extract(events, path || '.' || type || '.balance') AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
  (SELECT CAST(CASE type WHEN 'added' THEN 'add' WHEN 'settled' THEN 'settle' ELSE 'expire' END AS TEXT) UNION ALL SELECT name FROM file) AS cause,
  key, caller, tag,
  (SELECT CAST(json_extract(events, path || '.' || type || '.note') AS TEXT) UNION ALL SELECT name FROM file) AS note
FROM changes WHERE type IN ('added', 'settled', 'windowEnded');

-- The balances of changed ledgers. Every event has the balance after it, so the row with the newest revision counts.
-- An event is an object whose only field is named after the event's type, and contains its data.
CREATE VIEW internal_changed_ledgers AS
SELECT entity, balance, revision
FROM (
  SELECT entity, balance, revision, max(revision) OVER (PARTITION BY entity) AS newest
  FROM (
    SELECT entity, revision + 0 AS revision, json_extract(state, '$.balance') AS balance FROM internal_states
    WHERE kind = 'ledger' AND NOT is_current
    UNION ALL
    SELECT entity, revision + 0, (SELECT json_extract(t.value, '$.balance') FROM json_each(event) AS t WHERE t.type = 'object')
    FROM events_since_checkpoints WHERE kind = 'ledger'))
WHERE revision = newest AND revision > 0;

-- The open holds of changed ledgers: those that the stored state or an event has opened, and no later event has ended.
CREATE VIEW internal_changed_holds AS
-- Step 1: collect each ledger's stored holds and its events. As in `counters`, only the rows after the last gap in the
-- revisions belong to the ledger that has the ID now.
WITH sources AS (
  SELECT entity, revision, is_state, document
  FROM (
    SELECT *, max(revision) OVER back - revision + 1 = count(*) OVER back AS is_after_gap
    FROM (
      SELECT entity, revision + 0 AS revision, 1 AS is_state, json_extract(state, '$.holds') AS document FROM internal_states
      WHERE kind = 'ledger' AND NOT is_current
      UNION ALL
      SELECT entity, revision + 0, 0, +event FROM events_since_checkpoints WHERE kind = 'ledger')
    WINDOW back AS (PARTITION BY entity ORDER BY revision DESC ROWS UNBOUNDED PRECEDING))
  WHERE is_after_gap),
-- Step 2: make a row for each hold in a state, which looks like {"NAME": {"by": …, "until": …}}, and for each event,
-- which looks like {"reserved": {"hold": "NAME", "estimate": …, "until": …}}.
mentions AS (
  SELECT
    s.entity, s.revision, CASE WHEN is_state THEN h.key ELSE json_extract(h.value, '$.hold') END AS hold,
    json_extract(h.value, CASE WHEN is_state THEN '$.by' ELSE '$.estimate' END) AS estimate,
    json_extract(h.value, '$.until') AS until
  FROM sources AS s CROSS JOIN json_each(s.document) AS h
  WHERE h.type = 'object')
-- Step 3: a hold is open if its newest row has `until`, which only a state, `reserved` and `extended` have.
SELECT entity, hold, estimate, until
FROM (SELECT *, max(revision) OVER (PARTITION BY entity, hold) AS newest FROM mentions)
WHERE revision = newest AND until NOT NULL;

-- Each ledger's current balance.
CREATE VIEW local_ledgers AS
SELECT
  entity,
  (SELECT CAST(balance AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
  (SELECT CAST(revision AS INTEGER) UNION ALL SELECT id FROM file) AS revision,
  (SELECT CAST(substr(entity, nullif(instr(':' || entity, ':@'), 0), instr(substr(entity, instr(':' || entity, ':@')) || ':', ':') - 1)
   AS TEXT) UNION ALL SELECT name FROM file) AS tag
FROM (
  SELECT entity, json_extract(state, '$.balance') AS balance, revision + 0 AS revision FROM internal_states
  WHERE kind = 'ledger' AND is_current AND revision > 0
  UNION ALL
  SELECT entity, balance, revision FROM internal_changed_ledgers);

-- The ledgers' open holds. `until` is in milliseconds since 1970.
CREATE VIEW local_ledger_holds AS
SELECT
  entity, CAST(hold AS TEXT) AS hold,
  (SELECT CAST(estimate AS INTEGER) UNION ALL SELECT id FROM file) AS estimate,
  CAST(strftime('%Y-%m-%dT%H:%M:%S', until / 1000, 'unixepoch') || printf('.%03dZ', until % 1000) AS TEXT) AS expires_at
FROM (
  SELECT s.entity, +h.key AS hold, json_extract(h.value, '$.by') AS estimate, json_extract(h.value, '$.until') AS until
  FROM internal_states AS s CROSS JOIN json_each(json_extract(s.state, '$.holds')) AS h
  WHERE s.kind = 'ledger' AND s.is_current AND h.type = 'object'
  UNION ALL
  SELECT entity, hold, estimate, until FROM internal_changed_holds)
WHERE until NOT NULL;

-- The rows of `ledgers`, with what is held and available. An estimate has the sign of the change that it reserves.
CREATE VIEW local_ledger_balances AS
-- Step 1: a changed ledger has one row for its balance, and one without a revision for each hold. All of them get the
-- sums of the estimates, and the first is kept.
WITH changed AS (
  SELECT entity, balance, revision, held, estimates
  FROM (
    SELECT *, sum(abs(estimate)) OVER own AS held, sum(estimate) OVER own AS estimates
    FROM (
      SELECT entity, CAST(balance AS INTEGER) + 0 AS balance, revision, 0 AS estimate FROM internal_changed_ledgers
      UNION ALL
      SELECT entity, NULL, NULL, CAST(estimate AS INTEGER) + 0 FROM internal_changed_holds)
    WINDOW own AS (PARTITION BY entity))
  WHERE revision NOT NULL)
-- Step 2: add the unchanged ledgers, whose holds are all in their states.
SELECT
  entity,
  (SELECT CAST(balance AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
  (SELECT CAST(coalesce(held, 0) AS INTEGER) UNION ALL SELECT id FROM file) AS held,
  (SELECT CAST(balance + coalesce(estimates, 0) AS INTEGER) UNION ALL SELECT id FROM file) AS available,
  (SELECT CAST(revision AS INTEGER) UNION ALL SELECT id FROM file) AS revision,
  (SELECT CAST(substr(entity, nullif(instr(':' || entity, ':@'), 0), instr(substr(entity, instr(':' || entity, ':@')) || ':', ':') - 1)
   AS TEXT) UNION ALL SELECT name FROM file) AS tag
FROM (
  SELECT
    entity, json_extract(state, '$.balance') AS balance, revision + 0 AS revision,
    (SELECT sum(abs(json_extract(h.value, '$.by'))) FROM json_each(state, '$.holds') AS h
     WHERE h.type = 'object' AND json_extract(h.value, '$.until') NOT NULL) AS held,
    (SELECT sum(json_extract(h.value, '$.by')) FROM json_each(state, '$.holds') AS h
     WHERE h.type = 'object' AND json_extract(h.value, '$.until') NOT NULL) AS estimates
  FROM internal_states WHERE kind = 'ledger' AND is_current AND revision > 0
  UNION ALL
  SELECT entity, balance, revision, held, estimates FROM changed);

-- One row per group that this node has.
CREATE VIEW shard_status AS
SELECT
  CAST(CASE g.kind WHEN '' THEN 'directory' ELSE g.kind || '/' || g.number END AS TEXT) AS shard,
  g.group_id,
  g.term,
  g.vote,
  g.first_index,
  (SELECT CAST(max(
    coalesce(t.last_index, 0), c.log_index, g.first_index - 1,
    coalesce(
      (SELECT s.first_index + s.count - 1 FROM segments AS s WHERE s.replica = g.replica
       ORDER BY s.first_index DESC LIMIT 1), 0)) AS INTEGER) UNION ALL SELECT id FROM file) AS last_index,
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
CREATE VIEW open_work AS
SELECT CAST(g.kind || '/' || g.number AS TEXT) AS shard, g.kind, w.item
FROM groups AS g CROSS JOIN work AS w ON w.replica = g.replica
UNION ALL
SELECT CAST(g.kind || '/' || g.number AS TEXT), g.kind, w.value
FROM groups AS g JOIN checkpoints AS c ON c.replica = g.replica
CROSS JOIN json_each(CASE WHEN json_valid(CAST(c.meta AS TEXT)) THEN CAST(c.meta AS TEXT) ELSE '{}' END, '$.work') AS w;

-- `parked`: why it waits for a person.
CREATE VIEW messages AS
SELECT
  w.shard,
  (SELECT CAST(json_extract(w.item, '$.id') AS INTEGER) UNION ALL SELECT id FROM file) AS id,
  w.kind,
  CAST(json_extract(w.item, '$.entity') AS TEXT) AS entity,
  CAST(json_extract(w.item, '$.order.tell.kind') AS TEXT) AS to_kind,
  CAST(json_extract(w.item, '$.order.tell.id') AS TEXT) AS to_entity,
  CAST(json_extract(w.item, '$.order.tell.command') AS TEXT) AS command,
  json_extract(w.item, '$.order.tell.payload') AS payload,
  CAST(strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(w.item, '$.since') / 1000.0, 'unixepoch') AS TEXT) AS sent_at,
  CAST(json_extract(w.item, '$.parked') AS TEXT) AS parked
FROM open_work AS w
WHERE json_type(w.item, '$.order.tell') IS NOT NULL;

CREATE VIEW timers AS
SELECT
  w.shard,
  (SELECT CAST(json_extract(w.item, '$.id') AS INTEGER) UNION ALL SELECT id FROM file) AS id,
  w.kind,
  CAST(json_extract(w.item, '$.entity') AS TEXT) AS entity,
  CAST(json_extract(w.item, '$.order.timer.name') AS TEXT) AS name,
  CAST(json_extract(w.item, '$.order.timer.command') AS TEXT) AS command,
  json_extract(w.item, '$.order.timer.payload') AS payload,
  CAST(strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(w.item, '$.due') / 1000.0, 'unixepoch') AS TEXT) AS due_at,
  (SELECT CAST(json_extract(w.item, '$.order.timer.every') AS INTEGER) UNION ALL SELECT id FROM file) AS every_milliseconds,
  CAST(json_extract(w.item, '$.order.timer.schedule.cron') AS TEXT) AS cron,
  CAST(json_extract(w.item, '$.order.timer.schedule.zone') AS TEXT) AS zone,
  CAST(json_extract(w.item, '$.parked') AS TEXT) AS parked
FROM open_work AS w
WHERE json_type(w.item, '$.order.timer') IS NOT NULL;

CREATE VIEW effects AS
SELECT
  w.shard,
  (SELECT CAST(json_extract(w.item, '$.id') AS INTEGER) UNION ALL SELECT id FROM file) AS id,
  w.kind,
  CAST(json_extract(w.item, '$.entity') AS TEXT) AS entity,
  CAST(json_extract(w.item, '$.order.perform.effect') AS TEXT) AS effect,
  json_extract(w.item, '$.order.perform.payload') AS payload,
  CAST(strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(w.item, '$.since') / 1000.0, 'unixepoch') AS TEXT) AS asked_at,
  CAST(json_extract(w.item, '$.parked') AS TEXT) AS parked
FROM open_work AS w
WHERE json_type(w.item, '$.order.perform') IS NOT NULL;

-- One row per kind of which the file lacks a shard. SQL cannot raise an error in a query, so `failure` passes its message
-- as an invalid JSON path. Only a node with peers, one that has not joined yet, and a file from an archive can lack shards.
CREATE VIEW internal_gaps AS
WITH shards AS MATERIALIZED (SELECT * FROM internal_shards),
kinds AS MATERIALIZED (
  SELECT kind FROM shards WHERE is_absent
  UNION
  -- Without the directory, a kind is whole only if it was fetched without gaps.
  SELECT k.kind FROM (SELECT kind FROM groups WHERE kind != '' UNION VALUES ('counter'), ('ledger')) AS k CROSS JOIN file AS f
  WHERE NOT EXISTS (SELECT 1 FROM shards WHERE group_id = 0) AND (f.node IS NOT 4294967295 OR (
    SELECT max(b.has_gaps) FROM groups AS g JOIN view_bounds AS b ON b.replica = g.replica WHERE g.kind = k.kind) IS NOT 0))
SELECT
  k.kind, f.is_fetched,
  json_extract('{}', iif(f.is_fetched,
    'this file has only some events of the kind ' || k.kind || ', so it has no balances. Fetch all, or query the shards.db of: holdfast cluster backup',
    'this node lacks shards of the kind ' || k.kind || '. Query the shards.db of: holdfast cluster backup --to DIR. The views named local_* show only this part')
  ) AS failure
FROM (SELECT node IS 4294967295 AND name = 'archive' AS is_fetched FROM file) AS f CROSS JOIN kinds AS k
WHERE f.is_fetched OR EXISTS (SELECT 1 FROM peers) OR NOT EXISTS (SELECT 1 FROM groups);

-- These views begin with the one row of `file`, so that SQLite checks for gaps even if no row matches a query.
-- The balances also fail for a placeholder, whose NULL a sum would skip.
CREATE VIEW counters AS
SELECT
  entity,
  (SELECT CAST(coalesce(balance, json_extract('{}', 'this file has no state of ' || entity || '. Query the shards.db of: holdfast cluster backup'))
   AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
  revision, tag
FROM file CROSS JOIN local_counters AS v WHERE (SELECT failure FROM internal_gaps WHERE kind = 'counter') IS NULL;

CREATE VIEW ledgers AS
SELECT
  entity,
  (SELECT CAST(coalesce(balance, json_extract('{}', 'this file has no state of ' || entity || '. Query the shards.db of: holdfast cluster backup'))
   AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
  revision, tag
FROM file CROSS JOIN local_ledgers AS v WHERE (SELECT failure FROM internal_gaps WHERE kind = 'ledger') IS NULL;

CREATE VIEW ledger_balances AS
SELECT
  entity,
  (SELECT CAST(coalesce(balance, json_extract('{}', 'this file has no state of ' || entity || '. Query the shards.db of: holdfast cluster backup'))
   AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
  held, available, revision, tag
FROM file CROSS JOIN local_ledger_balances AS v WHERE (SELECT failure FROM internal_gaps WHERE kind = 'ledger') IS NULL;

CREATE VIEW ledger_holds AS SELECT v.* FROM file CROSS JOIN local_ledger_holds AS v
WHERE (SELECT failure FROM internal_gaps WHERE kind = 'ledger') IS NULL;

CREATE VIEW entity_states AS SELECT v.* FROM file CROSS JOIN local_entity_states AS v
WHERE (SELECT failure FROM internal_gaps) IS NULL;

-- A file from an archive has the history that was requested.
CREATE VIEW counter_history AS SELECT v.* FROM file CROSS JOIN local_counter_history AS v
WHERE (SELECT failure FROM internal_gaps WHERE kind = 'counter' AND NOT is_fetched) IS NULL;

CREATE VIEW ledger_history AS SELECT v.* FROM file CROSS JOIN local_ledger_history AS v
WHERE (SELECT failure FROM internal_gaps WHERE kind = 'ledger' AND NOT is_fetched) IS NULL;

CREATE VIEW entity_events AS SELECT v.* FROM file CROSS JOIN local_entity_events AS v
WHERE (SELECT failure FROM internal_gaps WHERE NOT is_fetched) IS NULL;

CREATE VIEW entity_history AS SELECT v.* FROM file CROSS JOIN local_entity_history AS v
WHERE (SELECT failure FROM internal_gaps WHERE NOT is_fetched) IS NULL;
