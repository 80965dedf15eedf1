# Files, bytes, numbers and times. Run by tools/system/edges.
# shellcheck shell=bash

case_tokens_at_the_same_time() {
    local number
    holdfast token create first --role read >/dev/null
    for number in $(seq 20); do holdfast token create "t$number" --role read >"out.$number" & done
    holdfast token revoke first >/dev/null
    wait
    [ "$(cat out.* | sort -u | wc -l)" -eq 20 ]
    [ "$(holdfast token list --json | wc -l)" -eq 20 ]
    expect 66 "no token named" holdfast token revoke first
    # Nothing is left but what was asked for.
    [ "$(find . -name 'tokens.json*' | wc -l)" -eq 1 ]
}

case_a_linked_file_of_tokens_stays_linked() {
    mkdir secrets
    holdfast token create a --role read --file secrets/tokens.json >/dev/null
    chmod 640 secrets/tokens.json
    ln -s secrets/tokens.json tokens.json
    holdfast token create b --role read >/dev/null
    [ -L tokens.json ]
    [ "$(stat -c %a secrets/tokens.json)" = 640 ]
    [ "$(holdfast token list --json --file secrets/tokens.json | wc -l)" -eq 2 ]
}

case_a_stale_draft_blocks_nothing() {
    touch tokens.json.1.new "tokens.json.$$.new"
    holdfast token create a --role read >/dev/null
    [ "$(find . -name 'tokens.json*' | wc -l)" -eq 1 ]
}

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

case_one_command_in_two_spellings() {
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    local url="http://127.0.0.1:$http/v1/entities/counter/a/increment" body
    for body in '{"by": 10}' '{"by":10}' '{"by":10.0}' ' { "by" : 1e1 } '; do
        [ "$(curl -sS -o answer -w '%{http_code}' -H 'Idempotency-Key: k' --json "$body" "$url")" = 200 ] || { cat answer; return 1; }
    done
    expect 0 10 holdfast counter increment a --by 1e1 --request-id k
    expect 0 10 holdfast counter get a
    [ "$(curl -sS -o answer -w '%{http_code}' -H 'Idempotency-Key: k' --json '{"by":11}' "$url")" = 409 ]
    [ "$(curl -sS -o answer -w '%{http_code}' --json '{"by":1e3}' "$url")" = 200 ]
    expect 0 1010 holdfast counter get a
    stop_node
}

case_control_characters_are_shown_on_a_terminal() {
    command -v script >/dev/null || skip "there is no script"
    start_node data
    holdfast counter increment $'a\e[31mb' >/dev/null
    script -qec "holdfast events list counter \$'a\e[31mb'" /dev/null >shown
    grep -qF 'a\u001b[31mb' shown
    lacks $'a\e[31mb' shown
    script -qec "holdfast cluster move \$'x\e[2J/1' 1" /dev/null >shown || true
    lacks $'x\e[2J' shown
    stop_node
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
    holdfast bench --seconds 1 --callers 8 >/dev/null 2>&1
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

case_a_restore_says_what_it_leaves_out() {
    start_node data
    holdfast counter increment a --by 1 >/dev/null
    sleep 1.1
    local time
    time=$(date -u +%Y-%m-%dT%H:%M:%SZ)
    sleep 0.1
    holdfast counter increment a --by 2 >/dev/null
    stop_node
    expect 0 "Nothing was made" holdfast journal restore --from data/journal.db --data new --until "$time" --dry-run
    grep -qF "Left out: 1 record of 1 shard," "${output:?}"
    [ ! -e new ]
    expect 0 "Left out: 1 record of" holdfast journal restore --from data/journal.db --data new --until "$time"
    start_node new
    expect 0 1 holdfast counter get a
    stop_node
    for time in 2026-02-30T12:00:00Z 2026-01-01T24:00:00Z 2026-01-01 1e3 +10m; do
        expect 64 "ISO 8601" holdfast journal restore --from data/journal.db --data other --until "$time"
    done
}

case_a_trimmed_journal_restores_to_what_it_has() {
    HOLDFAST_CHECKPOINT_ENTRIES=20 start_node data --shards 1 --retain 5
    local number
    for number in $(seq 60); do holdfast counter increment a >/dev/null; done
    # So that the next command cannot be the one that causes a checkpoint.
    stop_node
    start_node data --retain 5
    sleep 1.1
    local time
    time=$(date -u +%Y-%m-%dT%H:%M:%SZ)
    sleep 0.1
    holdfast counter increment a --by 100 >/dev/null
    expect 0 verified holdfast journal backup --data data --to backup.db
    stop_node
    expect 0 "Left out: 1 record of" holdfast journal restore --from backup.db --data new --until "$time"
    expect 65 "The oldest moment" holdfast journal restore --from backup.db --data other --until 2001-01-01T00:00:00Z
    start_node new
    expect 0 60 holdfast counter get a
    stop_node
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
