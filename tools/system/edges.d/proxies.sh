# A node behind the proxies that people have. Run by tools/system/edges; skipped where they are not installed.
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

case_behind_nginx() {
    command -v nginx >/dev/null || skip "there is no nginx"
    start_node data --http "127.0.0.1:${http:=$(free_port)}"
    local plain kept
    plain=$(free_port)
    kept=$(free_port)
    # As it is by default it speaks HTTP/1.0 to the node; the second server keeps connections.
    cat >nginx.conf <<END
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
    upstream node { server 127.0.0.1:$http; keepalive 8; }
    server { listen 127.0.0.1:$plain; location / { proxy_pass http://127.0.0.1:$http; } }
    server { listen 127.0.0.1:$kept; location / { proxy_pass http://node; proxy_http_version 1.1; proxy_set_header Connection ""; } }
}
END
    nginx -p "$PWD" -c "$PWD/nginx.conf" 2>nginx.log &
    local proxy=$!
    check_proxied "$plain"
    check_proxied "$kept"
    kill "$proxy"
    stop_node
}

case_behind_haproxy() {
    command -v haproxy >/dev/null || skip "there is no haproxy"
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
