-- 1 if the shard's next entry belongs to the same atomic request, otherwise NULL. An erased entry has that flag in `events`.
-- Always NULL below format floor 7; `user_version` goes up when the cluster reaches that floor.
ALTER TABLE journal ADD COLUMN continues INTEGER;

-- Finds the erased entities whose request ids a checkpoint must remove, without a scan of all erasures.
CREATE INDEX erasures_with_request_ids ON erasures (replica, log_index) WHERE length(request_ids) > 0;
