#!/usr/bin/env bash
# Moves an archive, loses it, and begins a new one. Needs sqlite3.
# Run this in an empty directory. An arrow shows a part of the command's output.
set -euo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT

holdfast node --data data/1 --archive archive &
holdfast counter increment alice --by 10                     # → 10
holdfast archive wait
kill %1; wait
cp -a archive moved
holdfast journal verify --from moved                         # → sound
holdfast node --data data/1 --archive moved &
holdfast counter increment alice                             # → 11
holdfast archive wait                                        # → moved has every command

# The archive is lost. The new one gets everything that the nodes still have.
mv moved lost; mkdir moved
holdfast archive begin                                       # → A new archive has begun
holdfast archive wait
holdfast archive fetch --from moved --to history.db --kind counter   # → history.db
sqlite3 history.db 'SELECT count(*) FROM events'             # → 2
