-- Open messages, timers and effects as of a replica's checkpoint, so that the next one writes only those that changed.
-- Empty below format floor 3; `user_version` goes up with the first row.
CREATE TABLE work (
  replica INTEGER NOT NULL,
  id INTEGER NOT NULL,
  item TEXT NOT NULL,
  checksum INTEGER NOT NULL,
  PRIMARY KEY (replica, id)
) STRICT, WITHOUT ROWID;
