# Warnings of the loader, in scripts and on a terminal. Run by tools/system/edges.
# shellcheck shell=bash

# on_terminal REPLY COMMAND…: runs the command on a pseudo-terminal, and types the reply.
on_terminal() {
    echo "$1" | python3 -c 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' "${@:2}"
}

case_a_load_in_another_unit_warns_a_script_and_asks_a_person() {
    local code=0 cents=(holdfast counter load cents.csv --decimals by=2)
    printf 'id,by\nann,10.00\n' >dollars.csv
    printf 'id,by\nann,27.50\n' >cents.csv
    start_node data
    holdfast counter load dollars.csv >/dev/null 2>&1
    expect 0 "without --decimals" "${cents[@]}" --dry-run
    expect 0 '"warnings":["This load' "${cents[@]}" --dry-run --json

    on_terminal n "${cents[@]}" >screen || code=$?
    [ "$code" -eq 65 ]
    grep -q 'without --decimals' screen
    [ "$(holdfast counter get ann)" = 10 ]
    on_terminal y "${cents[@]}" >screen
    [ "$(grep -c Warning screen)" -eq 1 ]
    [ "$(holdfast counter get ann)" = 2760 ]

    expect 0 "Warning: " "${cents[@]}" --label script
    expect 0 '"warnings":["This load' "${cents[@]}" --label json --json
    stop_node
    expect 0 "not compared with earlier loads" "${cents[@]}" --dry-run --timeout 0.1
}
