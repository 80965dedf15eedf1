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
  checksum INTEGER NOT NULL,
  PRIMARY KEY (replica, entity)
) STRICT, WITHOUT ROWID;
