# In a container: another user, a root that nobody may write, a volume as the data folder, process number 1, no toolchain, no shell, no terminal.
# Run by tools/system/edges.
# shellcheck shell=bash

# make_root: in `root` the program with the libraries that it needs, and nothing else; an empty volume.
make_root() {
    [ "$(id -u)" -eq 0 ] || skip "only root can make a container"
    unshare --mount --pid --fork mount -t tmpfs none /mnt 2>/dev/null || skip "this machine lets nobody mount"
    mkdir -p root/{data,proc,dev,etc} volume
    cp -L "$(command -v holdfast)" root/holdfast
    local library
    for library in $(ldd root/holdfast | grep -oE '/[^ ]+'); do
        mkdir -p "root${library%/*}"
        cp -L "$library" "root$library"
    done
    touch root/dev/null
    printf '127.0.0.1 localhost\n::1 localhost\n' >root/etc/hosts
    chown 7400:7400 volume
    chmod 700 volume
}

# begin ARGUMENT…: in a container of its own, behind this shell; `runner` is who waits for it, `first` its first process.
begin() {
    : >said
    "${root:?}/tools/system/edges.d/contained" "$PWD/root" "$PWD/volume" "$@" >said 2>log </dev/null &
    runner=$!
    local tenths=100
    until first=$(pgrep -P "$runner") && [ "$(cat "/proc/$first/comm")" = holdfast ]; do
        tenths=$((tenths - 1))
        [ "$tenths" -gt 0 ] || { cat log; return 1; }
        sleep 0.1
    done
}

# ended_with CODE: the container's, which is to end within five seconds.
ended_with() {
    local tenths=50 code=0
    while kill -0 "$first" 2>/dev/null; do
        tenths=$((tenths - 1))
        [ "$tenths" -gt 0 ] || { echo "it lives on"; kill -9 "$first"; return 1; }
        sleep 0.1
    done
    wait "$runner" || code=$?
    [ "$code" -eq "$1" ] || { echo "exit $code, wanted $1"; cat said log; return 1; }
}

begin_node() {
    begin node --data /data --listen "0.0.0.0:$port" --http "0.0.0.0:$http" --insecure
    timeout 30 sh -c 'until grep -q ready said; do sleep 0.1; done' || { cat log; return 1; }
}

case_a_node_in_a_container() {
    make_root
    local port http
    port=$(free_port)
    http=$(free_port)
    export HOLDFAST_CONNECT=127.0.0.1:$port
    begin_node
    expect 0 7 holdfast counter increment a --by 7
    expect 0 ready curl -sS "http://127.0.0.1:$http/readyz"
    # As `docker exec` runs them.
    local -a inside=(nsenter --target "$first" --mount --pid --root --setuid 7400 --setgid 7400 -- /holdfast)
    expect 0 8 "${inside[@]}" counter increment a --connect "localhost:$port"
    expect 0 verified "${inside[@]}" cluster backup --to /data/backup
    expect 0 sound "${inside[@]}" journal verify --data /data
    [ -z "$(find volume ! -user 7400)" ]
    kill -TERM "$first"
    ended_with 0
    # Whatever an earlier life has left behind names process 1, as this one is.
    begin_node
    kill -9 "$first"
    wait "$runner" || true
    begin_node
    expect 0 8 holdfast counter get a
    expect 69 "in use" "${root:?}/tools/system/edges.d/contained" "$PWD/root" "$PWD/volume" node --data /data --listen 127.0.0.1:0
    kill -TERM "$first"
    ended_with 0
    expect 0 entries "${root:?}/tools/system/edges.d/contained" "$PWD/root" "$PWD/volume" journal restore --from /data/backup --data /data/restored
}

case_signals_end_a_containers_first_process() {
    make_root
    start_node data
    local signal
    # The kernel spares process 1 what it has no handler for.
    for signal in TERM INT; do
        begin cluster wait 9 --connect "$HOLDFAST_CONNECT"
        sleep 0.5
        kill "-$signal" "$first"
        ended_with $((128 + $(kill -l "$signal")))
        # With a draft that has to go first.
        [ -p volume/pipe ] || mkfifo -m 666 volume/pipe
        begin journal import --from /data/pipe --data /data/new
        exec 9>volume/pipe
        sleep 0.5
        kill "-$signal" "$first"
        ended_with $((128 + $(kill -l "$signal")))
        exec 9>&-
        [ "$(ls -A volume)" = pipe ]
    done
    stop_node
}

case_what_cannot_be_written_in_a_container_is_named() {
    make_root
    start_node data
    local -a inside=("${root:?}/tools/system/edges.d/contained" "$PWD/root" "$PWD/volume")
    expect 74 "/: Read-only file system" "${inside[@]}" token create a --role read
    expect 74 "/ cannot be written: Read-only file system" "${inside[@]}" cluster backup --to /backup --connect "$HOLDFAST_CONNECT"
    expect 74 "Read-only file system. Nothing was made. Name another one with --directory" "${inside[@]}" certificates ca
    expect 74 "Read-only file system. Nothing was made. Name another one with --folder" "${inside[@]}" demo
    expect 74 "Read-only file system. Nothing was made. Name another one with --folder" "${inside[@]}" crash-test --seconds 1
    expect 0 "every rule held" "${inside[@]}" simulate --seeds 1
    stop_node
}
