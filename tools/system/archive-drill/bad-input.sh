# shellcheck shell=bash
# Stores that cannot be used. Each gets a clear message, and nothing is lost.

# refuses EXIT-CODE TEXT COMMAND…
refuses() {
    local status=0
    timeout 60 "${@:3}" >refusal 2>&1 || status=$?
    tee -a refusals.log <refusal
    if [ $status -ne "$1" ] || ! grep -qF -- "$2" refusal; then fail "exit code $status, not $1 with the text $2: ${*:3}"; fi
}

# Archives a node to a disk that fills up, and then has room again.
fill_a_folder() {
    local node archiver
    export HOLDFAST_CONNECT=127.0.0.1:7410
    mkdir small
    mount -t tmpfs -o size=1m none small
    holdfast node --data filling --listen "$HOLDFAST_CONNECT" --shards 1 2>filling.log >&2 &
    node=$!
    holdfast cluster wait 1 --settled >/dev/null
    # The archiver is a node that does not coordinate, so it must read from another.
    holdfast node --data archiver --listen 127.0.0.1:7412 --seed "$HOLDFAST_CONNECT" --archive small/archive 2>full.log >&2 &
    archiver=$!
    holdfast counter increment first >/dev/null
    within 30 is_archived first

    cat /dev/zero >small/ballast 2>/dev/null || true
    holdfast counter increment second >/dev/null
    within 30 grep -m 1 "No space left on device. The directory keeps what it had. Free space there" full.log
    holdfast journal verify --from small/archive
    rm small/ballast
    within 30 is_archived second
    holdfast journal verify --from small/archive
    kill $archiver $node
}

is_archived() {
    rm -f small.db
    holdfast archive fetch --from small/archive --to small.db >/dev/null 2>&1 &&
        [ "$(sqlite3 small.db "SELECT count(*) FROM events WHERE entity = '$1'")" = 1 ]
}

refuse_bad_stores() {
    local node run=(holdfast archive run --connect 127.0.0.1:7411) status=(holdfast archive status --from s3://backups/bank)
    # A node serves although its store refuses it.
    AWS_SECRET_ACCESS_KEY=wrong holdfast node --data lone --listen 127.0.0.1:7411 --shards 1 --archive s3://backups/lone \
        2>lone.log >&2 &
    node=$!
    within 30 grep -m 1 "The credentials are wrong" lone.log
    holdfast counter increment first --connect 127.0.0.1:7411 >/dev/null

    refuses 65 "The credentials are wrong" env AWS_SECRET_ACCESS_KEY=wrong "${run[@]}" --to s3://backups/lone
    refuses 66 "Create the bucket missing" "${run[@]}" --to s3://missing/lone --s3-path-style
    kill $node
    refuses 65 "The credentials are wrong" env AWS_ACCESS_KEY_ID=wrong "${status[@]}"
    refuses 69 "Connection refused" "${status[@]}" --s3-endpoint http://127.0.0.1:9
    refuses 69 "may need --s3-path-style" "${status[@]}" --s3-endpoint http://nowhere.test
    [ -z "${AWS_CA_BUNDLE:-}" ] || refuses 69 "set AWS_CA_BUNDLE" env AWS_CA_BUNDLE= "${status[@]}"
    refuses 64 "S3Support.enable()" "$HOLDFAST_PROGRAMS/Baskets" archive status --from s3://backups/bank
    holdfast node --data lone --archive s3://backups/bank --print-config >>refusals.log
}
