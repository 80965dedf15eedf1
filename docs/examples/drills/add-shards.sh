#!/usr/bin/env bash
# Raises the number of shards of the counters from 10 to 40.
# Run this in an empty directory. An arrow shows a part of the command's output.
set -euo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT

holdfast node --data data/1 --shards 10 &
holdfast cluster wait 1 --settled
holdfast counter increment alice --by 10 --key first         # → 10

# The stop begins.
holdfast cluster backup --to backup                          # → verified
kill %1; wait
holdfast journal restore --from backup --data new/1 --shards counter=40    # → counter has 40 shards instead of 10
holdfast node --data new/1 --shards 10 &
holdfast cluster wait 1 --settled
# The stop ends.

holdfast counter increment alice --by 10 --key first         # → 10
holdfast cluster shards                                      # → counter/39
