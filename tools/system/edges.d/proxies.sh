# A node behind the proxies that people have. Run by tools/system/edges.
# shellcheck shell=bash

# Waits until a proxy listens, and holds it against the cases that a proxy passes on, and an event stream.
check_proxied() {
    local port=$1
    until curl --silent --fail "http://127.0.0.1:$port/healthz" >/dev/null; do sleep 0.1; done
    "${root:?}/tools/system/http-cases" "127.0.0.1:$port" --proxied
    curl --silent --no-buffer --max-time 3 -H 'Accept: text/event-stream' "http://127.0.0.1:$port/v1/entities/counter/chunked/events" >events || true
    [ "$(head -n 1 events)" = "retry: 1000" ]
    grep -q '^id: 1$' events
}

# Reads the content of the block `http`.
start_nginx() {
    cat >nginx.conf <<END
# As root, nginx looks up its default user's group, which not every system has.
$([ "$(id -u)" != 0 ] || echo 'user root root;')
daemon off;
master_process off;
pid $PWD/nginx.pid;
error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path $PWD/body;
    proxy_temp_path $PWD/proxy;
    fastcgi_temp_path $PWD/fastcgi;
    uwsgi_temp_path $PWD/uwsgi;
    scgi_temp_path $PWD/scgi;
$(cat)
}
END
    nginx -e stderr -p "$PWD" -c "$PWD/nginx.conf" 2>nginx.log &
}

case_behind_nginx() {
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    local plain kept
    plain=$(free_port)
    kept=$(free_port)
    # As it is by default it speaks HTTP/1.0 to the node; the second server keeps connections.
    start_nginx <<END
    upstream node { server 127.0.0.1:$http; keepalive 8; }
    server { listen 127.0.0.1:$plain; location / { proxy_pass http://127.0.0.1:$http; } }
    server { listen 127.0.0.1:$kept; location / { proxy_pass http://node; proxy_http_version 1.1; proxy_set_header Connection ""; } }
END
    local proxy=$!
    check_proxied "$plain"
    check_proxied "$kept"
    kill "$proxy"
    stop_node
}

case_behind_haproxy() {
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    local port
    port=$(free_port)
    cat >haproxy.cfg <<END
defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
frontend in
    bind 127.0.0.1:$port
    default_backend node
backend node
    server node 127.0.0.1:$http
END
    haproxy -db -f haproxy.cfg 2>haproxy.log &
    local proxy=$!
    check_proxied "$port"
    kill "$proxy"
    stop_node
}

# start_member NUMBER: a node of a secured cluster of three, on 127.0.0.NUMBER.
start_member() {
    holdfast node --data "data$1" --listen "127.0.0.$1:$port" --http "127.0.0.$1:$http" --found \
        --seed "127.0.0.1:$port" --seed "127.0.0.2:$port" --seed "127.0.0.3:$port" --http-tokens tokens.json \
        --tls-certificate "certificates/node$1.pem" --tls-key "certificates/node$1.key" >>"node$1.log" 2>&1 &
    members[$1]=$!
}

# Starts the cluster of docs/operate/deploy.md on loopback, and makes the files of docs/operate/proxies.md.
start_balanced_cluster() {
    local n
    port=$(free_port) http=$(free_port) front=$(free_port)
    holdfast certificates ca
    holdfast certificates client operator
    holdfast token create admin --role operate >admin.token
    for n in 1 2 3; do holdfast certificates node node$n --host 127.0.0.$n --host holdfast; done
    documented sh | sh -e
    cp certificates/ca.pem .
    export HOLDFAST_TLS_CA=ca.pem HOLDFAST_TLS_CERTIFICATE=certificates/operator.pem HOLDFAST_TLS_KEY=certificates/operator.key
    export HOLDFAST_CONNECT=127.0.0.1:$port,127.0.0.2:$port,127.0.0.3:$port
    for n in 1 2 3; do start_member $n; done
    holdfast cluster wait 3 --settled
}

# documented sh|haproxy|nginx: the page's commands or a proxy's configuration, with this test's addresses and folder.
documented() {
    case $1 in
    sh) "$root/tools/system/deploy/steps" proxies Certificates ;;
    haproxy) cat "$root/docs/examples/haproxy.cfg" ;;
    nginx) cat "$root/docs/examples/nginx.conf" ;;
    esac | sed "s/10\.0\.0\./127.0.0./; s/:7480/:$http/; s/:443/:$front/; s,/etc/holdfast,$PWD,"
}

# Restarts each node twice while callers send through the proxy. They send no keys, and never try again.
check_rolling_restart() {
    local n
    until curl --silent --fail --cacert proxy-ca/ca.pem "https://127.0.0.9:$front/readyz" >/dev/null; do
        kill -0 "$1"
        sleep 0.1
    done
    python3 "$root/tools/system/edges.d/plain_callers.py" "127.0.0.9:$front" &
    local callers=$!
    for n in 1 2 3 1 2 3; do
        kill "${members[n]}"
        wait "${members[n]}"
        start_member $n
        holdfast cluster wait 3 --settled
    done
    touch stop
    wait $callers
}

case_rolling_restart_behind_haproxy() {
    start_balanced_cluster
    documented haproxy >haproxy.cfg
    haproxy -db -f haproxy.cfg &
    check_rolling_restart $!
}

case_rolling_restart_behind_nginx() {
    start_balanced_cluster
    start_nginx <<<"$(documented nginx)"
    check_rolling_restart $!
}

# Pauses node 3, and sends 18 commands that wait for as long as it takes. With round robin, six would never end.
check_hung_node() {
    local n waiting=()
    until [ "$(status_of /readyz)" = 200 ]; do
        kill -0 "$1"
        sleep 0.1
    done
    # The proxy's key must not hide that the caller has put its own key in the wrong place.
    [ "$(status_of /v1/entities/counter/alice/increment --json '{"by": 1, "key": "call-1"}')" = 400 ]
    kill -STOP "${members[3]}"
    # The other nodes take over its shards.
    HOLDFAST_CONNECT=127.0.0.1:$port holdfast counter increment alice
    for n in {1..18}; do
        { status_of /v1/entities/counter/alice/increment --json '{"by": 1}' >"status$n"; } &
        waiting+=($!)
        sleep 0.2
    done
    local served
    served=$(grep -lx 200 status* | wc -l)
    kill -CONT "${members[3]}"
    wait "${waiting[@]}"
    echo "$served of 18 commands were served during the pause"
    [ "$served" -ge 15 ]
    [ "$(holdfast counter get alice)" = 19 ]
}

case_hung_node_behind_haproxy() {
    start_balanced_cluster
    documented haproxy >haproxy.cfg
    haproxy -db -f haproxy.cfg &
    check_hung_node $!
}

case_hung_node_behind_nginx() {
    start_balanced_cluster
    start_nginx <<<"$(documented nginx)"
    check_hung_node $!
}

# Stops node 3, and puts lost_response.py in front of the other two, on `relay_port`.
start_failing_cluster() {
    start_balanced_cluster
    kill "${members[3]}"
    wait "${members[3]}"
    holdfast counter increment alice
    relay_port=$(free_port)
    python3 "$root/tools/system/edges.d/lost_response.py" "$relay_port" "$http" "${members[1]}" "${members[2]}" \
        >attempts 2>relay.log &
    relay=$!
}

# status_of PATH [OPTION…]: sends a request through the proxy, and leaves its body in the file `response`.
status_of() {
    curl --silent --max-time 120 --cacert proxy-ca/ca.pem --output response --write-out '%{http_code}' \
        -H "Authorization: Bearer $(cat admin.token)" "https://127.0.0.9:$front$1" "${@:2}"
}

# A command commits, its node dies, and the proxy repeats it on the last node, which responds that nothing happened.
check_lost_majority() {
    local n status increment=(/v1/entities/counter/alice/increment --json '{"by": 1}')
    until [ "$(status_of /v1/entities/counter/alice) $(status_of /readyz)" = "200 200" ]; do
        kill -0 "$1"
        kill -0 "$relay"
        sleep 0.1
    done
    status=$(status_of "${increment[@]}")
    echo "the attempts got $(xargs <attempts), and the caller $status: $(cat response)"
    [ "$(uniq attempts | xargs)" = "200 503" ]
    [ "$status" = 504 ]
    lacks no-majority response
    [[ $(status_of /own/route --request PUT) == 50[24] ]]
    # The proxy's own 503 could follow an attempt that took effect, too.
    kill "$relay"
    wait "$relay" || true
    [[ $(status_of "${increment[@]}") == 50[24] ]]
    for n in 1 2 3; do kill -0 "${members[n]}" 2>/dev/null || start_member $n; done
    holdfast cluster wait 3 --settled
    [ "$(holdfast counter get alice)" = 2 ]
}

# Without node 3 in the configuration, the proxy's last attempt always reaches a node.
documented_for_relay() { http=$relay_port documented "$1" | grep -vF 127.0.0.3; }

case_two_failing_nodes_behind_haproxy() {
    start_failing_cluster
    documented_for_relay haproxy >haproxy.cfg
    haproxy -db -f haproxy.cfg &
    check_lost_majority $!
}

case_two_failing_nodes_behind_nginx() {
    start_failing_cluster
    start_nginx <<<"$(documented_for_relay nginx)"
    check_lost_majority $!
}

# issue NAME ISSUER EXTENSIONS: a certificate and its key.
issue() {
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$1.key" -subj "/CN=$1" -out "$1.csr"
    openssl x509 -req -in "$1.csr" -CA "$2.pem" -CAkey "$2.key" -days 365 -extfile <(printf '%b' "$3") -out "$1.pem"
}

# start_node_below_intermediate NAME: one node whose certificate has that host name. The proxy's ca.pem has both CAs.
start_node_below_intermediate() {
    http=$(free_port) front=$(free_port)
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout root.key -subj /CN=root -out root.pem
    issue intermediate root 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign\n'
    issue node intermediate "subjectAltName=IP:127.0.0.1,DNS:$1\nextendedKeyUsage=serverAuth,clientAuth\n"
    cat intermediate.pem root.pem >ca.pem
    documented sh | sh -e
    holdfast token create admin --role operate >admin.token
    start_node data --shards 1 --http "127.0.0.1:$http" --http-tokens tokens.json \
        --tls-ca intermediate.pem --tls-certificate node.pem --tls-key node.key
}

documented_for_one_node() { documented "$1" | grep -v '127\.0\.0\.[23]:'; }

# batch_status PROXY: waits until the proxy with that process ID listens, and sends a batch through it.
batch_status() {
    until (exec 3<>"/dev/tcp/127.0.0.9/$front") 2>/dev/null; do
        kill -0 "$1" || return
        sleep 0.1
    done
    status_of /v1/batch --json '{"requests": [{"kind": "counter", "id": "a", "command": "increment", "payload": {}}]}'
}

case_intermediate_ca_behind_haproxy() {
    start_node_below_intermediate holdfast
    documented_for_one_node haproxy >haproxy.cfg
    haproxy -db -f haproxy.cfg &
    [ "$(batch_status $!)" = 200 ]
}

# Which name haproxy verifies by default depends on its version: none, or the one that the caller has used.
case_haproxy_verifies_the_name_of_the_nodes() {
    start_node_below_intermediate other
    documented_for_one_node haproxy >haproxy.cfg
    haproxy -db -f haproxy.cfg &
    [ "$(batch_status $!)" = 503 ]
}

# A proxy that is short of CPU fails its own checks. With a TLS handshake for each request, it would never recover.
case_haproxy_reuses_connections_while_its_checks_fail() {
    start_node_below_intermediate holdfast
    documented_for_one_node haproxy | sed 's,GET /readyz,GET /missing,' >haproxy.cfg
    haproxy -db -f haproxy.cfg 2>haproxy.log &
    until grep -q 'entities/node1 is DOWN' haproxy.log; do
        kill -0 $!
        sleep 0.1
    done
    [ "$(batch_status $!)" = 200 ]
    [ "$(status_of /v1/entities/counter/a/increment --json '{"by": 1}')" = 200 ]
    local kept
    kept=$(ss -Htn state established dport = ":$http" | awk '{ print $3 }')
    [ "$(status_of /v1/entities/counter/a/increment --json '{"by": 1}')" = 200 ]
    [ -n "$kept" ]
    ss -Htn state established dport = ":$http" | grep -F "$kept"
}

case_nginx_keeps_no_connection_after_a_batch() {
    start_node_below_intermediate holdfast
    # The defaults of nginx 1.29.7 and later, spelled out for an older one.
    start_nginx <<END
    proxy_set_header Connection "";
    $(documented_for_one_node nginx | sed '/^upstream holdfast_others/,/^}/s/^}/keepalive 32; }/')
END
    [ "$(batch_status $!)" = 200 ]
    # An idle connection would last for nginx's keepalive_timeout of 60 seconds.
    timeout 20 sh -c "while ss -Htn state established dport = :$http | grep -q .; do sleep 0.1; done"
}
