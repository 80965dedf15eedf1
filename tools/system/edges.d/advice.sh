# Raises problems on real nodes, and does what their advice says. Run by tools/system/edges.
# shellcheck shell=bash

addresses=() members=()

# member NUMBER [ARGUMENT…]: starts or restarts a node. Node 1 founds the cluster.
member() {
    local number=$1 seed=()
    : "${addresses[number]:=127.0.0.1:$(free_port)}"
    export HOLDFAST_CONNECT=${addresses[1]}
    [ "$number" = 1 ] || seed=(--seed "${addresses[1]}")
    [ -z "${members[number]:-}" ] || end_member TERM "$number"
    : >"ready$number"
    holdfast node --data "data$number" --listen "${addresses[number]}" --shards 2 "${seed[@]}" "${@:2}" >"ready$number" 2>>"log$number" &
    members[number]=$!
    eventually grep -q ready "ready$number"
}

# end_member SIGNAL NUMBER
end_member() {
    kill "-$1" "${members[$2]}"
    wait "${members[$2]}" || [ "$1" = KILL ]
    members[$2]=
}

eventually() {
    local end=$((SECONDS + 90))
    until "$@" >awaited 2>&1; do
        [ $SECONDS -lt $end ] || { echo "waited in vain for $*: $(cat awaited)" >&2 && return 1; }
        sleep 0.3
    done
}

# advice PROBLEM: prints it; fails if the cluster does not have the problem.
advice() {
    { holdfast cluster status --timeout 2 || true; } | awk -v name="$1" '$1 == name { line = NR + 2 } NR == line { print; found = 1; exit } END { exit !found }'
}
is_over() { holdfast cluster status >shown && lacks "$1 since" shown; }

# follow PROBLEM [PLACEHOLDER=VALUE…]: waits for the problem, and runs every command of its advice. They print to `said`.
follow() {
    local commands command pair
    eventually advice "$1"
    # shellcheck disable=SC2016 # The backticks are in the text.
    mapfile -t commands < <(grep -o '`holdfast [^`]*`' awaited | tr -d '`')
    [ ${#commands[@]} -gt 0 ]
    : >said
    for command in "${commands[@]}"; do
        for pair in "${@:2}"; do command=${command//"${pair%%=*}"/${pair#*=}}; done
        echo "\$ $command"
        $command | tee -a said
    done
}

case_a_node_without_ledgers_names_the_setting() {
    member 1 --kinds counter --http "127.0.0.1:${http:=$(free_port)}"
    expect 0 "no node's --kinds leaves them out" curl --silent --json '{"by":1}' "http://127.0.0.1:$http/v1/entities/ledger/mine/add"
}

case_a_kind_that_too_few_nodes_run() {
    member 1 --kinds counter,ledger --http "127.0.0.1:${http:=$(free_port)}"
    for n in 2 3; do member $n --kinds counter; done
    expect 0 "3 members" holdfast cluster wait 3 --settled
    holdfast ledger add credit --by 1000
    expect 1 "only 1 node can serve it: it does not run on nodes 2 and 3" holdfast doctor
    expect 0 "1 on 1, none on 2 3" holdfast kinds list
    eventually advice too-few-copies
    grep -qF -- --kinds awaited
    expect 0 "only 1 of ledger" holdfast cluster status
    expect 0 '{problem="too-few-copies",nodes="2,3",subject="ledger"}' curl --silent "http://127.0.0.1:$http/metrics"

    for n in 2 3; do member $n --kinds counter,ledger; done
    eventually is_over too-few-copies
    holdfast cluster wait 3 --settled
    end_member KILL 1
    expect 0 "balance 1001" holdfast ledger add credit --by 1 --connect "${addresses[2]}"

    # The copies stay where the setting is lost later, but cannot serve.
    member 1 --kinds counter,ledger
    member 3 --kinds counter
    eventually advice too-few-copies
    expect 0 "only 2 nodes can serve it: it does not run on node 3" holdfast cluster status
}

case_a_lost_node_and_a_lost_majority() {
    for n in 1 2 3; do member $n; done
    holdfast cluster wait 3 --settled
    holdfast counter increment alice
    end_member KILL 3
    member 4
    follow node-unreachable NODE=3
    eventually is_over node-unreachable
    holdfast cluster wait 3 --settled

    for n in 2 4; do end_member KILL $n; done
    follow no-majority 'NODE…=2 4'
    grep -q 'MAY BE LOST' said
    grep -q 'Nothing was changed' said
    holdfast cluster recover 2 4 --yes
    eventually is_over no-majority
    expect 0 2 holdfast counter increment alice
}

case_messages_to_a_kind_that_does_not_answer() {
    member 1 --kinds counter,ledger
    for n in 2 3; do member $n --kinds counter; done
    holdfast cluster wait 3 --settled
    for n in 2 3; do end_member KILL $n; done
    holdfast entity send ledger credit add '{"by": -1, "also": [{"kind": "counter", "id": "usage", "by": 1}]}'
    follow work-failing KIND=ledger
    grep -q 'counter/usage' said
    expect 69 counter/usage holdfast outbox list --timeout 2
}

case_a_restored_cluster_with_ledgers_and_a_consumer() {
    local restore start
    member 1 --kinds counter,ledger
    holdfast ledger add credit --by 1000
    holdfast events follow ledger --consumer billing >followed &
    eventually sh -c 'holdfast consumer list --json | grep "\"behind\":0"'
    kill $!
    restore=$(holdfast cluster backup --to "monday's backup" | sed -n 's/^Restore it with: //p')
    end_member TERM 1
    start=$(eval "${restore/NEW-DIRECTORY/\'new data\'}" | sed -n 's/^Start it with: //p')

    eval "exec $start --listen ${addresses[1]}" >ready1 2>log1 &
    members[1]=$!
    holdfast cluster wait 1 --settled
    expect 0 "balance 1000" holdfast ledger balance credit
    follow consumer-stopped NAME=billing
    eventually is_over consumer-stopped
    end_member TERM 1

    mv "new data" data
    start_node data --kinds counter
    follow kind-unserved
    grep -q '^ledger .* all none' said
}

case_a_consumer_that_nobody_reads() {
    member 1
    holdfast counter increment alice
    holdfast events follow counter --consumer billing >followed &
    eventually grep -q alice followed
    kill $!
    { echo id,by && seq -f 'user%g,1' 1200; } >lines.csv
    holdfast entity load counter increment lines.csv
    follow consumer-behind NAME=billing
    eventually is_over consumer-behind
}
