#!/usr/bin/env bash
# Moves a cluster to three new nodes without downtime.
# Run this in an empty directory. An arrow shows a part of the command's output.
set -euo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT

export HOLDFAST_CONNECT=127.0.0.1:7401 HOLDFAST_SEEDS=127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403
for n in 1 2 3; do holdfast node --found --data data/$n --name old$n --listen 127.0.0.1:740$n & done
holdfast cluster wait 3 --settled                            # → 3 members
holdfast counter increment alice --by 10                     # → 10

for n in 4 5 6; do holdfast node --found --data data/$n --name new$n --listen 127.0.0.1:740$n & done
holdfast cluster wait 6 --settled                            # → 6 members
export HOLDFAST_CONNECT=127.0.0.1:7404,127.0.0.1:7405,127.0.0.1:7406
for name in old1 old2 old3; do holdfast cluster remove $name; done   # → removed
holdfast counter get alice                                   # → 10
