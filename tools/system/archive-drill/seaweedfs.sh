# shellcheck shell=bash
# SeaweedFS, with fixed keys and the bucket in the host name. While it is away it is killed, and refuses connections.

export AWS_ENDPOINT_URL=http://s3.test:8333 AWS_ACCESS_KEY_ID=drill-access-key AWS_SECRET_ACCESS_KEY=drill/secret+key

start_store() {
    echo "127.0.0.1 localhost s3.test backups.s3.test missing.s3.test" >hosts
    mount --bind hosts /etc/hosts
    mkdir store
    touch store/weed
    mount --bind "$(command -v weed)" store/weed
    store_back
    echo "s3.bucket.create -name backups" | weed shell -master 127.0.0.1:9333 >>store.log 2>&1
    # For 15 seconds after its start, it holds some writes back while it waits for other volume servers.
    sleep 16
}

store_away() { kill -KILL "$store"; }

store_back() {
    # It accepts the keys in the AWS variables. Its sockets have fixed names in /tmp, so it gets its folder as /tmp.
    HOME=/tmp TMPDIR=/tmp unshare --mount sh -ec 'mount --rbind store /tmp; cd /tmp; exec ./weed "$@"' - \
        server -dir /tmp -ip 127.0.0.1 -master.telemetry=false -master.peers none \
        -volume.max 32 -volume.minFreeSpace 0 -s3 -s3.domainName s3.test -s3.port.iceberg 0 >>store.log 2>&1 &
    store=$!
    disown
    within 90 curl -s -o /dev/null "$AWS_ENDPOINT_URL"
}
