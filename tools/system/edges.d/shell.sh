# Bytes, pipes, mounts and permissions. Run by tools/system/edges.
# shellcheck shell=bash

case_bytes_that_are_not_utf8_are_refused() {
    expect 64 "not UTF-8" holdfast counter increment $'caf\xe9'
    expect 64 "not UTF-8" holdfast counter increment a --request-id $'r\xff'
    expect 64 "not UTF-8" holdfast node --data $'d\xe9'
    HOLDFAST_NAME=$'n\xe9' expect 64 "HOLDFAST_NAME" holdfast node --data d
    HOLDFAST_CONNECT=$'a\xe9:1' expect 64 "HOLDFAST_CONNECT" holdfast counter get a
    printf 'name: n\xe9\n' >node.yaml
    expect 64 "not UTF-8" holdfast node --data d --config node.yaml --print-config
    expect 64 '"code":"usage"' holdfast counter get $'caf\xe9' --json
}

case_settings_come_through_a_pipe() {
    expect 0 "from-a-pipe" holdfast node --config <(echo '{"data": "from-a-pipe", "shards": 1e1}') --print-config
    expect 0 "from-yaml" holdfast node --config <(printf 'data: from-yaml\nshards: 1e1\n') --print-config
    expect 64 "shards" holdfast node --config <(echo '{"data": "d", "shards": 1.5}') --print-config
    HOLDFAST_SHARDS=1e1 expect 0 "HOLDFAST_SHARDS" holdfast node --data d --print-config
    HOLDFAST_SHARDS=1.5 expect 64 "HOLDFAST_SHARDS must be a whole number" holdfast node --data d --print-config
    expect 0 "1000" holdfast node --data d --retain 1e3 --print-config
    expect 64 "whole number" holdfast node --data d --retain 1.5 --print-config
}

case_restores_where_folders_are_mounted() {
    start_node data
    holdfast counter increment a --by 7 >/dev/null
    holdfast cluster backup --to backup >/dev/null
    stop_node
    # The folder that is there stays: it may be a mount point or the working directory.
    mkdir volume volume/lost+found
    local before after
    before=$(stat -c %i volume)
    expect 0 "entries" holdfast journal restore --from backup --data volume
    after=$(stat -c %i volume)
    [ "$before" = "$after" ]
    mkdir here
    (cd here && expect 0 "entries" holdfast journal restore --from ../backup --data .)
    [ -e here/journal.db ]
    expect 64 "not empty" holdfast journal restore --from backup --data volume
    expect 0 "sound" holdfast journal verify --data volume
    start_node volume
    expect 0 7 holdfast counter get a
    mkdir target
    expect 0 "verified" holdfast cluster backup --to target
    [ -e target/manifest.json ]
    [ -z "$(find . -name '*restore-*' -o -name '*backup-*')" ]
    stop_node
}

case_a_killed_restore_is_done_again() {
    start_node data
    holdfast bench --keep --seconds 1 --callers 8 >/dev/null 2>&1
    holdfast cluster backup --to backup >/dev/null
    stop_node
    mkdir volume
    local delay
    for delay in 0.05 0.1 0.2 0.3; do
        # Always under one number, as in a container.
        unshare -Urpf --kill-child=SIGKILL holdfast journal restore --from backup --data volume >/dev/null 2>&1 &
        sleep "$delay"
        kill -9 $! 2>/dev/null || true
        wait $! 2>/dev/null || true
        [ ! -e volume/journal.db ] || break
    done
    [ -e volume/journal.db ] || expect 0 "entries" holdfast journal restore --from backup --data volume
    expect 0 "sound" holdfast journal verify --data volume
    # By SIGTERM nothing is left at all.
    holdfast journal restore --from backup --data other >/dev/null 2>&1 &
    sleep 0.1
    kill -TERM $! 2>/dev/null || true
    wait $! 2>/dev/null || true
    [ -z "$(find . -maxdepth 1 -name 'other.*')" ]
}

case_anyone_may_read_a_journal_that_was_closed_in_order() {
    # Another user, to whom the folder was opened for reading.
    [ "$(id -u)" -eq 0 ] || skip "only root can become another user"
    start_node 'da?ta%20'
    holdfast counter increment a --by 7 >/dev/null
    stop_node
    chmod -R a+rX 'da?ta%20'
    chmod a+x "${scratch:?}" "$PWD"
    cp "$(command -v holdfast)" program
    chmod a+rx program
    local before
    before=$(ls -la 'da?ta%20')
    local verb
    for verb in status events verify; do
        expect 0 "" setpriv --reuid 65534 --regid 65534 --clear-groups ./program journal "$verb" --data 'da?ta%20'
    done
    grep -qF sound "${output:?}"
    [ "$before" = "$(ls -la 'da?ta%20')" ]
}
