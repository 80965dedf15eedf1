#!/usr/bin/env bash
# Deletes a cluster after a wrong increment, and restores the state from just before. Needs GNU date and sqlite3.
# Run this in an empty directory. An arrow shows a part of the command's output.
set -euo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT

holdfast node --data data/1 &
holdfast cluster wait 1 --settled
holdfast counter increment alice --by 10                     # → 10
before=$(date -u +%FT%T.%3NZ)
holdfast counter increment alice --by 1000000                # → 1000010
holdfast archive run --to archive &
holdfast archive wait                                        # → has every command
kill %2; wait %2; kill %1; wait; rm -r data

holdfast archive status --from archive                       # → Restores any moment
holdfast journal verify --from archive                       # → sound
holdfast archive fetch --from archive --to history.db --kind counter --entity alice   # → 2 entries
sqlite3 history.db 'SELECT revision, type, data FROM events' # → 1000000
holdfast journal restore --from archive --data new/1 --until "$before"   # → as cluster
holdfast node --data new/1 &
holdfast cluster wait 1 --settled
holdfast counter get alice                                   # → 10
