#!/usr/bin/env bash
# Creates a CA, certificates and a token, starts three nodes, and calls both ports.
# Run this in an empty directory. An arrow shows a part of the command's output.
set -euo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT

holdfast certificates ca
for n in 1 2 3; do holdfast certificates node node$n --host 127.0.0.1; done
holdfast certificates client operator
holdfast token create admin --role operate > admin.token

export HOLDFAST_TLS_CA=certificates/ca.pem HOLDFAST_HTTP_TOKENS=tokens.json
export HOLDFAST_SEEDS=127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403
node() {
    holdfast node --found --data "data/$1" --name "node$1" --listen "127.0.0.1:740$1" --http "127.0.0.1:748$1" \
        --tls-certificate "certificates/node$1.pem" --tls-key "certificates/node$1.key" &
}
node 1; node 2; node 3

export HOLDFAST_CONNECT=127.0.0.1:7401 HOLDFAST_TLS_CERTIFICATE=certificates/operator.pem HOLDFAST_TLS_KEY=certificates/operator.key
holdfast cluster wait 3 --settled                            # → 3 members
holdfast counter increment alice --by 10                     # → 10
curl --cacert certificates/ca.pem https://127.0.0.1:7483/v1/entities/counter/alice -H "Authorization: Bearer $(cat admin.token)"   # → "balance":10
