# What a node listens on, what it tells others, and how nodes find each other again. Run by tools/system/edges.
# shellcheck shell=bash

told_address() { holdfast cluster members --json | python3 -c 'import json, sys; print(json.loads(sys.stdin.readline())["address"])'; }

case_a_wildcard_is_never_told() {
    local port address
    port=$(free_port)
    HOLDFAST_CONNECT=127.0.0.1:$port
    export HOLDFAST_CONNECT
    holdfast node --data a --listen "0.0.0.0:$port" --insecure >ready 2>log &
    node=$!
    timeout 30 sh -c 'until grep -q ready ready; do sleep 0.1; done'
    address=$(told_address)
    [ "$address" != "0.0.0.0:$port" ]
    expect 0 1 holdfast counter increment a --connect "$address"
    stop_node
    for address in 0.0.0.0 '[::]' 0; do
        expect 64 "--advertise" holdfast node --data b --listen "127.0.0.1:$port" --advertise "$address:$port"
        expect 64 "--advertise" holdfast node --data b --listen "0.0.0.0:$port" --insecure --advertise "$address:$port"
        expect 64 "seed" holdfast node --data b --listen "127.0.0.1:0" --seed "$address:$port"
    done
    expect 64 "address" holdfast node --data b --listen "127.0.0.1:0" --advertise db1
    # A setting is refused before anything is made.
    [ ! -e b ]
}

case_localhost_is_both_of_its_addresses() {
    grep -q " lo$" /proc/net/if_inet6 2>/dev/null || skip "there is no IPv6"
    local port http host
    port=$(free_port)
    http=$(free_port)
    holdfast node --data a --listen "localhost:$port" --http "localhost:$http" >ready 2>log &
    node=$!
    timeout 30 sh -c 'until grep -q ready ready; do sleep 0.1; done'
    for host in 127.0.0.1 localhost '[::1]'; do
        expect 0 0 holdfast counter get a --connect "$host:$port"
        expect 0 alive curl -sS "http://$host:$http/healthz"
    done
    stop_node
}

# start_pair LISTEN-OF-A LISTEN-OF-B [ARGUMENT…]: both at once.
start_pair() {
    local a=$1 b=$2
    shift 2
    : >ready.a
    : >ready.b
    holdfast node --data a --listen "$a" "$@" >ready.a 2>>log.a &
    node=$!
    holdfast node --data b --listen "$b" "$@" >ready.b 2>>log.b &
    other=$!
    timeout 30 sh -c 'until grep -q ready ready.a && grep -q ready ready.b; do sleep 0.1; done' || { kill -9 "$other"; cat log.*; return 1; }
}

case_nodes_come_back_on_each_others_addresses() {
    local other one two
    one=127.0.0.1:$(free_port)
    two=127.0.0.1:$(free_port)
    start_pair "$one" "$two" --found --seed "$one" --seed "$two"
    expect 0 "" holdfast cluster wait 2 --settled --connect "$one"
    expect 0 7 holdfast counter increment a --by 7 --connect "$two"
    kill "$node" "$other"
    wait "$node" "$other"
    start_pair "$two" "$one"
    expect 0 7 holdfast counter get a --connect "$one"
    kill "$node" "$other"
    wait "$node" "$other"
}

case_seeds_that_each_name_themselves_first_found_one_cluster() {
    local round position other ports seeds
    for round in 1 2; do
        mapfile -t ports < <(python3 -c 'import socket
sockets = [socket.socket() for _ in range(5)]
for each in sockets: each.bind(("127.0.0.1", 0))
for each in sockets: print(each.getsockname()[1])')
        for position in 0 1 2 3 4; do
            # The last one makes all others find everybody blank at about the same moment.
            [ "$position" -lt 4 ] || sleep 1
            seeds=(--seed "127.0.0.1:${ports[$position]}")
            for other in "${ports[@]}"; do [ "$other" = "${ports[$position]}" ] || seeds+=(--seed "127.0.0.1:$other"); done
            holdfast node --data "$round.$position" --listen "127.0.0.1:${ports[$position]}" --found "${seeds[@]}" >/dev/null 2>>log &
        done
        # shellcheck disable=SC2046 # One argument for each process.
        expect 0 "" holdfast cluster wait 5 --connect "127.0.0.1:${ports[0]}" --timeout 20 || { kill -9 $(jobs -p); return 1; }
        # shellcheck disable=SC2046 # One argument for each process.
        kill $(jobs -p)
        wait
    done
}
