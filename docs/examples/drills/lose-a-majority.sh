#!/usr/bin/env bash
# Starts five nodes in three zones, loses two zones, and recovers.
# Run this in an empty directory. An arrow shows a part of the command's output.
set -euo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT

export HOLDFAST_CONNECT=127.0.0.1:7401 HOLDFAST_SEEDS=127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403
start() { holdfast node --found --data "data/$1" --name "n$1" --listen "127.0.0.1:740$1" --zone "$2" & }
start 1 a; start 2 b; start 3 b; start 4 c; start 5 c
holdfast cluster wait 5 --settled
while sleep 0.1; do holdfast counter increment load-$RANDOM || true; done >/dev/null 2>&1 &
holdfast counter increment alice --by 10         # → 10

# The cluster survives the loss of one zone, but needs a recovery after the second.
kill -9 %4 %5
holdfast counter increment alice --by 10         # → 20
kill -9 %2 %3; sleep 1
holdfast cluster recover n2 n3 n4 n5             # → Nothing was changed
holdfast cluster recover n2 n3 n4 n5 --yes       # → Recovered
holdfast counter increment alice --by 10         # → 30

# Export a lost node's journal, and add two new nodes.
start 2 b; wait $! || echo "exit code $?"        # → exit code 76
holdfast journal export --partial --data data/2 --to lost.jsonl
start 6 b; start 7 c
holdfast cluster wait 3 --settled                # → 3 members are up
