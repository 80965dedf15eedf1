# Files that are not ordinary ones, and directories that must stay in place. Run by tools/system/edges.
# shellcheck shell=bash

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
