# HTTP as clients, proxies and strangers speak it, and how a node ends while they do. Run by tools/system/edges.
# shellcheck shell=bash

clients() { python3 "${root:?}/tools/system/edges.d/http_clients.py" "$@"; }

case_http_as_the_rfcs_have_it() {
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    "${root:?}/tools/system/http-cases" "127.0.0.1:$http"
    stop_node
}

case_what_nobody_wants_is_not_kept() {
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    clients flood "$http" "${node:?}"
    stop_node
}

case_connections_never_take_the_last_descriptors() {
    ulimit -Sn 150
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    clients exhaust "$http" "${node:?}" "${HOLDFAST_CONNECT#*:}"
    [ "$(grep -c "no room for more connections" node.log)" -eq 2 ]
    stop_node
}

case_probes_are_answered_without_descriptors() {
    ulimit -Sn 150
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    (ulimit -Sn 1024 && clients probe "$http" "${HOLDFAST_CONNECT#*:}")
    stop_node
}

case_sigterm_ends_a_node_whatever_its_clients_do() {
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    # More events than sockets take on their own.
    holdfast bench --keep --entities 1 --callers 64 --seconds 4 >/dev/null 2>&1
    mkfifo held
    clients hold "$http" /v1/entities/counter/bench-0/events >held &
    local holder=$! begun=0
    read -r -t 30 <held
    begun=${EPOCHREALTIME/./}
    stop_node
    kill "$holder"
    [ $((${EPOCHREALTIME/./} - begun)) -lt 5000000 ]
}

case_a_second_signal_ends_a_node_at_once() {
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    mkfifo held
    clients hold "$http" /v1/entities/counter/a/events >held &
    local holder=$! code=0 begun
    read -r -t 30 <held
    begun=${EPOCHREALTIME/./}
    kill -TERM "${node:?}"
    sleep 1
    kill -INT "${node:?}"
    wait "${node:?}" || code=$?
    kill "$holder"
    [ "$code" -eq 130 ]
    [ $((${EPOCHREALTIME/./} - begun)) -lt 2500000 ]
}

case_tls_has_no_outdated_ciphers() {
    holdfast certificates ca >/dev/null
    holdfast certificates node node1 --host 127.0.0.1 >/dev/null
    start_node data --http "127.0.0.1:${http:=$(free_port)}" --tls-ca certificates/ca.pem --tls-certificate certificates/node1.pem \
        --tls-key certificates/node1.key
    local cipher
    for cipher in ECDHE-ECDSA-AES128-SHA ECDHE-ECDSA-AES256-SHA ECDHE-ECDSA-AES128-SHA256 AES128-SHA; do
        if openssl s_client -connect "127.0.0.1:$http" -tls1_2 -cipher "$cipher:@SECLEVEL=0" </dev/null >/dev/null 2>&1; then
            echo "$cipher is taken"
            return 1
        fi
    done
    openssl s_client -connect "127.0.0.1:$http" -tls1_2 -cipher ECDHE-ECDSA-AES128-GCM-SHA256 </dev/null >/dev/null 2>&1
    curl --silent --show-error --fail --cacert certificates/ca.pem "https://127.0.0.1:$http/healthz" >/dev/null
    stop_node
}
