# shellcheck shell=bash
# The disaster recovery drill: destroys a cluster that trims its history, and restores it from S3.

archive=s3://backups/bank
export HOLDFAST_CONNECT=127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403
start() {
    bank node --data "data/$1" --listen "127.0.0.1:740$1" --http "127.0.0.1:748$1" "${@:2}" >>"node$1.log" 2>&1 &
    pids[$1]=$!
}
start_member() {
    start "$1" --found --seed 127.0.0.1:7401 --seed 127.0.0.1:7402 --seed 127.0.0.1:7403 --shards 3 \
        --retain 20 --checkpoint-entries 20 --archive "$archive"
}
crash() { for n; do kill -KILL "${pids[n]}"; wait "${pids[n]}" 2>/dev/null || true; done; }

for n in 1 2 3; do start_member $n; done
holdfast cluster wait 3 --settled
customers pay &
load=$!
within 60 has_trimmed data/1

# Kill each node in turn. Then make S3 unavailable, and kill another.
for n in 1 2 3; do crash "$n"; sleep 2; start_member "$n"; holdfast cluster wait 3; done

store_away
sleep 60 &
minute=$!
within 45 has_problem archive-behind
holdfast cluster status
earlier=$(date -u +%FT%T.%3NZ)
crash 2
start_member 2
wait $minute
store_back
within 60 has_no_problem

# Destroy the cluster under load.
safe=$(date -u +%FT%T.%3NZ)
holdfast archive wait
crash 1 2 3
rm -r data
kill $load && wait $load

# Restore the latest state.
holdfast archive status --from "$archive"
holdfast journal verify --from "$archive"
bank journal restore --from "$archive" --data data/1
start 1
holdfast cluster wait 1 --settled
customers check-cluster --to "$safe"
crash 1
rm -r data

# Restore to a time at which S3 was unavailable.
bank journal restore --from "$archive" --data data/1 --until "$earlier"
start 1
holdfast cluster wait 1 --settled
customers check-cluster --to "$earlier" --exactly
crash 1

# Read the whole history without any node.
holdfast archive fetch --from "$archive" --to history.db
sqlite3 -box history.db "SELECT type, count(*), min(revision) FROM events WHERE kind = 'account' GROUP BY type"
sqlite3 -json history.db "SELECT * FROM events WHERE kind = 'account'" | customers check-events --to "$safe"
