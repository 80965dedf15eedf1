-- Erased entities as of a replica's checkpoint, so that the next one writes only those that changed.
-- Empty below format floor 4; `user_version` goes up with the first row.
CREATE TABLE erasures (
  replica INTEGER NOT NULL,
  -- A keyed hash of the id.
  entity INTEGER NOT NULL,
  revision INTEGER NOT NULL,
  log_index INTEGER NOT NULL,
  -- Keyed hashes of request ids, as long as the shard remembers them.
  request_ids BLOB NOT NULL,
  checksum INTEGER NOT NULL,
  PRIMARY KEY (replica, entity)
) STRICT, WITHOUT ROWID;

-- Erased entities with long histories, whose entries below `before_index` are still to be overwritten.
CREATE TABLE scrubs (
  replica INTEGER NOT NULL,
  -- As in `erasures`, with the two halves of its key.
  entity INTEGER NOT NULL,
  pepper_high INTEGER NOT NULL,
  pepper_low INTEGER NOT NULL,
  -- As in `segments.entities`.
  segment_hash INTEGER NOT NULL,
  before_index INTEGER NOT NULL,
  -- Its rows in `key_answers` below this index are still to be deleted.
  keys_before INTEGER NOT NULL,
  checksum INTEGER NOT NULL,
  PRIMARY KEY (replica, entity)
) STRICT, WITHOUT ROWID;

-- Replaces `request_keys` from format floor 4 on, with the same columns. In the order of the log, so that a checkpoint
-- writes few pages however many keys there are. `user_version` goes up with the first row.
CREATE TABLE key_answers (
  replica INTEGER NOT NULL,
  log_index INTEGER NOT NULL,
  entity TEXT NOT NULL,
  request_key TEXT NOT NULL,
  recorded_at INTEGER NOT NULL,
  term INTEGER NOT NULL,
  revision INTEGER NOT NULL,
  fingerprint INTEGER NOT NULL,
  reply TEXT NOT NULL,
  refusal TEXT,
  checksum INTEGER NOT NULL,
  PRIMARY KEY (replica, log_index)
) STRICT, WITHOUT ROWID;

-- Lists up to 4,096 consecutive rows of `key_answers`, for starts and erasures.
CREATE TABLE key_hashes (
  replica INTEGER NOT NULL,
  last_index INTEGER NOT NULL,
  -- For each key, its entity's hash as in `segments.entities`.
  entities BLOB NOT NULL,
  -- For each key, the distance of its entry from `last_index` (u32) and its hash (u64).
  hashes BLOB NOT NULL,
  checksum INTEGER NOT NULL
) STRICT;
CREATE UNIQUE INDEX key_hashes_by_index ON key_hashes (replica, last_index);

-- The runs of `journal` that `entity_positions` lists. Each begins after the one before it.
-- Empty below format floor 4; `user_version` goes up with the first row.
CREATE TABLE index_runs (
  last_position INTEGER PRIMARY KEY,
  -- 0 while the newest run is being written; it does not count until then.
  is_complete INTEGER NOT NULL
) STRICT;

-- Where an entity's rows lie in a run, up to 64 to a row. Sorted by run first, so that new rows are only appended.
CREATE TABLE entity_positions (
  -- As in `index_runs.last_position`.
  run INTEGER NOT NULL,
  entity TEXT NOT NULL,
  replica INTEGER NOT NULL,
  position INTEGER NOT NULL,
  -- A JSON array: how far each row lies before `position`, oldest row first.
  distances TEXT NOT NULL,
  PRIMARY KEY (run, entity, replica, position)
) STRICT, WITHOUT ROWID;

-- The states of a large checkpoint, which is written in slices. The columns are those of `entities`, where they move next.
-- Empty below format floor 4; `user_version` goes up with the first row.
CREATE TABLE staged_states (
  replica INTEGER NOT NULL,
  entity TEXT NOT NULL,
  revision INTEGER NOT NULL,
  state TEXT NOT NULL,
  unapplied TEXT,
  checksum INTEGER NOT NULL,
  version INTEGER,
  PRIMARY KEY (replica, entity)
) STRICT, WITHOUT ROWID;

-- Replicas with such a checkpoint under way.
CREATE TABLE staged_checkpoints (
  replica INTEGER PRIMARY KEY,
  -- 0: its rows in `staged_states` and `key_answers` do not count yet. 1: it is the one in `checkpoints`, and its staged
  -- states replace those in `entities`.
  is_complete INTEGER NOT NULL,
  checksum INTEGER NOT NULL
) STRICT;
