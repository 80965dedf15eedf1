# Signals, and outputs that nobody reads. Run by tools/system/edges.
# shellcheck shell=bash

# Waits until a process is gone, for no longer than some tenths of a second.
gone_within() {
    local tenths=$1 process=$2
    while kill -0 "$process" 2>/dev/null; do
        tenths=$((tenths - 1))
        [ "$tenths" -gt 0 ] || return 1
        sleep 0.1
    done
}

# What a command leaves beside its result, in this folder or the temporary one.
leftovers() { find . "$TMPDIR" -name '*backup-*' -o -name '*restore-*' -o -name '*export-*' -o -name '*import-*' -o -name 'holdfast-crash-test-*'; }

case_a_done_command_is_done_whoever_reads() {
    start_node data
    local code=0
    holdfast counter increment a >/dev/full 2>errors || code=$?
    [ "$code" -eq 0 ]
    grep -qF "standard output cannot be written" errors
    holdfast counter increment a >&- || code=$?
    holdfast counter increment a >&- 2>&- <&- || code=$?
    [ "$code" -eq 0 ]
    holdfast counter increment a | true
    [ "${PIPESTATUS[0]}" -eq 0 ]
    expect 0 4 holdfast counter get a
    # What only shows something has failed if that is lost, and has done enough for a reader who leaves.
    holdfast counter get a >/dev/full 2>errors || code=$?
    [ "$code" -eq 74 ]
    code=0
    holdfast entity get nothing x >/dev/full 2>errors || code=$?
    [ "$code" -eq 66 ]
    holdfast bench --keep --entities 1 --seconds 1 --callers 64 >/dev/null 2>&1
    set +o pipefail
    [ "$(holdfast events list counter bench-0 --limit 1000 | head -n 1 | wc -l)" -eq 1 ]
    stop_node
}

case_a_node_started_with_closed_files_writes_into_no_other() {
    HOLDFAST_CONNECT=127.0.0.1:$(free_port)
    export HOLDFAST_CONNECT
    holdfast node --data data --listen "$HOLDFAST_CONNECT" --log-level debug <&- >&- 2>&- &
    node=$!
    until holdfast counter increment a >/dev/null 2>&1; do sleep 0.2; done
    [ "$(readlink "/proc/$node/fd/1")" = /dev/null ]
    [ "$(readlink "/proc/$node/fd/2")" = /dev/null ]
    stop_node
    expect 0 sound holdfast journal verify --data data
}

case_interrupted_commands_leave_nothing() {
    export TMPDIR=$PWD/temporary
    mkdir "$TMPDIR"
    start_node data
    holdfast bench --keep --seconds 3 --callers 128 >/dev/null 2>&1
    holdfast cluster backup --to whole >/dev/null
    local signal delay process
    for signal in TERM INT; do
        for delay in 0.05 0.2 0.5; do
            for command in "cluster backup --to b" "journal backup --data data --to b.db" "journal export --data data --to e.jsonl" \
                "journal restore --from whole --data r" "bench --seconds 60" "events follow counter bench-0" "cluster wait 9"; do
                # In the background a shell has its commands ignore SIGINT.
                # shellcheck disable=SC2086 # The command has several words.
                env --default-signal=INT holdfast $command >/dev/null 2>&1 &
                process=$!
                until [ "$(cat "/proc/$process/comm" 2>/dev/null || echo holdfast)" = holdfast ]; do sleep 0.01; done
                sleep "$delay"
                kill "-$signal" "$process" 2>/dev/null || true
                gone_within 30 "$process" || { echo "$command lives on after $signal"; return 1; }
                wait "$process" || true
                rm -rf b b.db e.jsonl r
                [ -z "$(leftovers)" ] || { echo "$command, $signal after $delay s:"; leftovers; return 1; }
            done
        done
    done
    stop_node
}

case_a_command_that_waits_for_a_cluster_ends_at_a_signal() {
    local command process
    for command in "events follow counter a" "cluster wait 3" "counter get a"; do
        # shellcheck disable=SC2086 # The command has several words.
        holdfast $command --connect 127.0.0.1:1 >/dev/null 2>&1 &
        process=$!
        sleep 1
        kill -TERM "$process"
        gone_within 15 "$process" || { echo "$command lives on"; return 1; }
        wait "$process" || true
    done
}

case_interrupted_clusters_are_gone() {
    export TMPDIR=$PWD/temporary
    mkdir "$TMPDIR"
    local command signal process
    for command in "crash-test --seconds 60" "demo --folder $PWD/demo"; do
        for signal in TERM KILL; do
            # shellcheck disable=SC2086 # The command has several words.
            holdfast $command >/dev/null 2>&1 &
            process=$!
            sleep 4
            pgrep -f "node --data $PWD" >/dev/null || { echo "$command has started no node"; return 1; }
            kill "-$signal" "$process"
            gone_within 50 "$process" || { echo "$command lives on after $signal"; return 1; }
            wait "$process" || true
            local tenths=50
            while pgrep -f "node --data $PWD" >/dev/null || [ -n "$(leftovers)" ]; do
                tenths=$((tenths - 1))
                [ "$tenths" -gt 0 ] || { echo "$command, $signal:"; pgrep -af "$PWD"; leftovers; return 1; }
                sleep 0.1
            done
            rm -rf demo
        done
    done
}
