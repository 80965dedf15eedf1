# Words that were not meant, numbers, names of JSON, and files that are not ordinary ones. Run by tools/system/edges.
# shellcheck shell=bash

case_a_wrong_command_gets_the_nearest_right_one() {
    expect 64 "did you mean increment?" holdfast counter incremnt alice
    expect 64 "did you mean counter?" holdfast conter get alice
    expect 64 "did you mean status?" holdfast cluster sttus
    expect 64 "did you mean repair?" holdfast node repiar --data d
    expect 64 "There are" holdfast journal frobnicate
    expect 64 '"code":"usage"' holdfast counter incremnt alice --json
    expect 64 "--connect" holdfast counter get alice --conect x:1
    expect 0 "USAGE" holdfast help counter
}

case_one_reader_for_whole_numbers() {
    start_node data
    holdfast counter increment a >/dev/null
    expect 0 incremented holdfast events list counter a --after 0e0 --limit 1e0
    expect 0 "1 member" holdfast cluster wait 1e0
    expect 0 "" holdfast bench --callers 1e1 --entities 1e1 --reads 1e1 --seconds 0.2
    stop_node
    expect 0 "" holdfast certificates ca --days 1e1 --directory certificates
    expect 0 "" holdfast simulate --seeds 1e0 --from 2.0
    expect 64 "whole number" holdfast certificates ca --days 1.5 --directory other
    expect 64 "whole number" holdfast cluster wait ١
}

case_json_keys_are_in_camel_case() {
    start_node data
    holdfast counter increment a --request-id k >/dev/null
    {
        holdfast cluster status --json
        holdfast cluster shards --json
        holdfast events list counter a --json
        holdfast cluster backup --to backup --json
        holdfast journal events --data data --json
        holdfast journal retention --data data --keep 1 --json
    } >lines
    stop_node
    holdfast journal compact --data data --json >>lines
    holdfast journal verify --data data --json >>lines
    python3 - <<'END'
import json
def keys(value):
    if isinstance(value, dict):
        for key, inner in value.items():
            yield key
            yield from keys(inner)
    elif isinstance(value, list):
        for inner in value: yield from keys(inner)
found = {key for line in open("lines") for key in keys(json.loads(line))}
assert not [key for key in found if "_" in key], sorted(found)
assert {"requestID", "recordedAt", "bytesBefore", "takenAt", "wouldGo"} <= found, sorted(found)
END
}

case_tokens_through_a_pipe_and_where_only_the_file_may_be_written() {
    holdfast token create a --role read >/dev/null
    expect 0 read holdfast token list --file <(cat tokens.json)
    start_node data --http 127.0.0.1:0 --http-tokens <(cat tokens.json)
    stop_node
    [ "$(id -u)" -eq 0 ] || skip "only root can become another user"
    chmod a+x "${scratch:?}" "$PWD"
    cp "$(command -v holdfast)" program
    chmod a+rx program
    mkdir given
    cp tokens.json given/
    chown 65534 given/tokens.json
    chmod 755 given
    expect 0 hf_ setpriv --reuid 65534 --regid 65534 --clear-groups ./program token create b --role read --file given/tokens.json
    [ "$(holdfast token list --json --file given/tokens.json | wc -l)" -eq 2 ]
    # What cannot be done has the right reason.
    chmod 400 given/tokens.json
    expect 74 "Permission denied" setpriv --reuid 65534 --regid 65534 --clear-groups ./program token create c --role read --file given/tokens.json
}

case_what_a_node_cannot_have_is_found_before_it_begins() {
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    local -a new=(holdfast node --data new --listen 127.0.0.1:0)
    expect 69 "another process uses the port" "${new[@]}" --http "127.0.0.1:$http"
    expect 64 "a port of its own" holdfast node --data new --listen 127.0.0.1:1234 --http 127.0.0.1:1234
    expect 64 "bytes" "${new[@]}" --http 127.0.0.1:0 --http-tokens /dev/zero
    expect 64 "cannot be used" "${new[@]}" --http 127.0.0.1:0 --http-tokens /dev/null
    expect 64 "letters" "${new[@]}" --name $'a\nb'
    expect 64 "64 bytes" "${new[@]}" --name "$(printf 'n%.0s' {1..65})"
    expect 64 "bytes" holdfast token list --file /dev/zero
    [ ! -e new ]
    stop_node
}

case_targets_that_are_links_pipes_and_devices() {
    start_node data
    holdfast counter increment a >/dev/null
    stop_node
    mkdir real
    ln -s real/b.db b.db
    ln -s real/e.jsonl e.jsonl
    expect 0 verified holdfast journal backup --data data --to b.db
    expect 0 entries holdfast journal export --data data --to e.jsonl
    [ -L b.db ]
    [ -f real/b.db ]
    [ -L e.jsonl ]
    [ -f real/e.jsonl ]
    expect 74 "already" holdfast journal export --data data --to e.jsonl
    expect 0 entries holdfast journal export --data data --to /dev/null
    [ -c /dev/null ]
    mkfifo pipe
    gzip <pipe >e.gz &
    expect 0 entries holdfast journal export --data data --to pipe
    wait $!
    expect 0 entries holdfast journal import --from <(gunzip <e.gz) --data imported
}

case_a_repair_where_the_folder_has_to_stay() {
    local first second inode other
    first=127.0.0.1:$(free_port)
    second=127.0.0.1:$(free_port)
    other=127.0.0.1:$(free_port)
    local -a others=()
    holdfast node --data a --listen "$first" >ready.a 2>log & others+=($!)
    timeout 30 sh -c 'until grep -q ready ready.a; do sleep 0.1; done'
    holdfast node --data b --listen "$second" --seed "$first" >/dev/null 2>&1 & others+=($!)
    holdfast node --data c --listen "$other" --seed "$first" >/dev/null 2>&1 &
    node=$!
    expect 0 "" holdfast cluster wait 3 --settled --connect "$first"
    holdfast counter increment x --by 7 --connect "$first" >/dev/null
    kill "$node"
    wait "$node"
    inode=$(stat -c %i c)
    # The working folder cannot have another name, as a mount point cannot.
    (cd c && expect 0 "set aside" holdfast node repair --data . --listen "$other" --seed "$first") || { kill -9 "${others[@]}"; return 1; }
    [ "$inode" = "$(stat -c %i c)" ]
    [ -f c/journal.db ]
    [ -f "$(echo c/set-aside-*/journal.db)" ]
    holdfast node --data c --listen "$other" >ready.c 2>log &
    node=$!
    timeout 30 sh -c 'until grep -q ready ready.c; do sleep 0.1; done'
    expect 0 7 holdfast counter get x --connect "$other"
    kill "$node" "${others[@]}"
    wait
}
