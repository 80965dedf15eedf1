-- 1 if the shard's next entry belongs to the same atomic request, otherwise NULL. An erased entry has that flag in `events`.
-- Always NULL below format floor 7; `user_version` goes up when the cluster reaches that floor.
ALTER TABLE journal ADD COLUMN continues INTEGER;
