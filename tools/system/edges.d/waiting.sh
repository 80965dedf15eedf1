# What passes by itself is waited for. Run by tools/system/edges.
# shellcheck shell=bash

# begin_node FOLDER [ARGUMENT…]: as start_node, without waiting for it; `ready` and `log` are what it prints.
begin_node() {
    local folder=$1
    shift
    HOLDFAST_CONNECT=127.0.0.1:$(free_port)
    export HOLDFAST_CONNECT
    truncate --size=0 ready log
    holdfast node --data "$folder" --listen "$HOLDFAST_CONNECT" "$@" >ready 2>log &
    node=$!
}

# shellcheck disable=SC2016 # The inner shell expands its arguments.
until_says() { timeout 30 sh -c 'until grep -qF -- "$1" "$2"; do sleep 0.1; done' _ "$1" "$2" || { cat log; return 1; }; }

case_a_start_on_a_full_disk_waits() {
    mkdir small
    mount -t tmpfs -o size=160m tmpfs small 2>/dev/null || skip "only who may mount a small disk can fill one"
    trap '[ -z "${node:-}" ] || kill -9 "$node" 2>/dev/null || true; umount -l small' EXIT
    local data
    # A new folder, and one with data.
    for data in small/data small/data; do
        head -c 1G /dev/zero >small/filler 2>/dev/null || true
        HOLDFAST_START_TIMEOUT_SECONDS=1 expect 69 "full" holdfast node --data "$data" --listen 127.0.0.1:0
        begin_node "$data"
        until_says "the start waits" log
        sleep 3
        kill -0 "$node"
        [ "$(grep -c "the start waits" log)" -eq 1 ]
        rm small/filler
        until_says ready ready
        holdfast counter increment a >/dev/null
        stop_node
    done
    # A signal ends a start that waits.
    head -c 1G /dev/zero >small/filler 2>/dev/null || true
    begin_node small/data
    until_says "the start waits" log
    stop_node
}

case_a_start_waits_for_a_lock_from_outside() {
    start_node data
    stop_node
    python3 -c 'import sqlite3, time
file = sqlite3.connect("data/journal.db", isolation_level=None)
file.execute("BEGIN IMMEDIATE")
open("held", "w").close()
time.sleep(12)' &
    until [ -e held ]; do sleep 0.1; done
    HOLDFAST_START_TIMEOUT_SECONDS=1 expect 69 "lock" holdfast node --data data --listen 127.0.0.1:0
    begin_node data
    until_says "the start waits" log
    until_says ready ready
    stop_node
}
