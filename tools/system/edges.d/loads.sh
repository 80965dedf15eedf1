# Loads that disagree with earlier ones. Run by tools/system/edges.
# shellcheck shell=bash

case_a_load_in_another_unit_stops_until_it_is_confirmed() {
    local cents=(holdfast counter load cents.csv --decimals by=2)
    printf 'id,by\nann,10.00\n' >dollars.csv
    printf 'id,by\nann,27.50\n' >cents.csv
    start_node data
    expect 0 "adds up to 10." holdfast counter load dollars.csv
    expect 0 "without --decimals" "${cents[@]}" --dry-run
    expect 0 '"warnings":["This load' "${cents[@]}" --dry-run --json

    expect 65 "add --confirm" "${cents[@]}"
    [ "$(holdfast counter get ann)" = 10 ]
    expect 0 "Warning: " "${cents[@]}" --confirm
    [ "$(holdfast counter get ann)" = 2760 ]
    expect 0 '"warnings":[]' "${cents[@]}" --label again --json
    stop_node
    expect 0 "not compared with earlier loads" "${cents[@]}" --dry-run --timeout 0.1
}

case_a_pipe_with_grown_must_continue_the_earlier_one() {
    start_node data
    printf 'id,by\nann,1\nann,2\n' | holdfast counter load - --grown
    expect 65 "does not begin with its lines" sh -c "printf 'id,by\\nann,4\\nann,3\\n' | holdfast counter load - --grown"
    [ "$(holdfast counter get ann)" = 3 ]
}
