# A cluster that grows and shrinks while every node gets commands. Run by tools/system/edges.
# shellcheck shell=bash

# start_member NUMBER: its address for peers is in the file `members/NUMBER`, and its gateway in `open/NUMBER`.
start_member() {
    local address http seeds=()
    address=127.0.0.1:$(free_port)
    http=127.0.0.1:$(free_port)
    [ "$1" -eq 1 ] || seeds=(--seed "$(cat members/1)")
    holdfast node --data "data/$1" --name "n$1" --listen "$address" --http "$http" "${seeds[@]}" >"ready.$1" 2>"log.$1" &
    echo "$address" >"members/$1"
    timeout 60 sh -c "until grep -q ready ready.$1; do sleep 0.1; done"
    echo "$http" >"gateway.$1"
    mv "gateway.$1" "open/$1"
}

# Sends 20 commands with keys through each open gateway in turn, once each, and prints their statuses.
send_until_done() {
    local round=0 gateway
    until [ -e finished ]; do
        for gateway in open/*; do
            round=$((round + 1))
            # The lock keeps a node from being removed between the look at its file and the last answer.
            # shellcheck disable=SC2016 # The inner shell expands its arguments.
            flock sending sh -c '[ ! -e "$1" ] || curl -s -w "\n%{http_code}\n" -H "Idempotency-Key: $2" --json "{\"by\":1}" \
                "http://$(cat "$1")/v1/entities/counter/c[1-20]/increment"' - "$gateway" "$round" | grep -E '^[0-9]{3}$' || true
        done
    done
}

case_three_nodes_grow_to_twelve_and_shrink_to_three_others() {
    local number sender sum=0
    mkdir members open
    for number in 1 2 3; do start_member "$number"; done
    holdfast cluster wait 3 --settled --connect "$(cat members/1)" --timeout 60
    send_until_done >statuses &
    sender=$!
    for number in {4..12}; do start_member "$number"; done
    HOLDFAST_CONNECT=$(cat members/12)
    export HOLDFAST_CONNECT
    holdfast cluster wait 12 --settled --timeout 180
    sleep 3
    for number in {1..9}; do
        flock sending rm "open/$number"
        holdfast cluster remove "n$number" --timeout 120
    done
    holdfast cluster wait 3 --settled --timeout 120
    sleep 1
    touch finished
    wait "$sender"
    sort statuses | uniq -c
    [ "$(sort -u statuses)" = 200 ]
    for number in {1..20}; do sum=$((sum + $(holdfast counter get "c$number"))); done
    [ "$sum" -eq "$(wc -l <statuses)" ]
}
