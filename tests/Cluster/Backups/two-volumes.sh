#!/usr/bin/env bash
# PostgreSQL with its data on one NBD export and its WAL on another.
#
# Usage: two-volumes.sh load|count DATA-SOCKET WAL-SOCKET
# "load" creates the database and runs pgbench until standard input ends. It answers each line of input once
# 200 more transactions are committed. "count" starts the database, and prints the number of its transactions
# if pgbench's balances agree.
set -euo pipefail

place=$(mktemp -d)
chmod 755 "$place"
cd "$place"
bin=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
as_postgres() { setpriv --reuid postgres --regid postgres --clear-groups "$bin/$1" "${@:2}"; }
sql() { as_postgres psql -h "$place/data/db" -XAtqc "$1" postgres; }

clean_up() {
    local code=$?
    as_postgres pg_ctl -D data/db -m immediate stop >/dev/null 2>&1 || true
    umount --quiet --lazy data wal data.fuse wal.fuse || true
    wait
    ((code == 0)) || cat log
    rm -rf --one-file-system "$place"
}
trap clean_up EXIT

# attach NAME SOCKET
attach() {
    mkdir "$1" "$1.fuse"
    nbdfuse "$1.fuse" --unix "$2" >>log 2>&1 &
    until [[ -e $1.fuse/nbd ]]; do
        kill -0 $!
        sleep 0.05
    done
    loop=$(losetup --find --show --sector-size 4096 "$1.fuse/nbd")
    [[ $mode == count ]] || mkfs.ext4 -q "$loop"
    mount "$loop" "$1"
    losetup --detach "$loop" # It ends with the mount.
    chown postgres "$1"
}

mode=$1
attach data "$2"
attach wal "$3"
[[ $mode == count ]] || as_postgres initdb -D data/db -X "$place/wal/wal" --data-checksums --locale C >>log 2>&1
ln -sfn "$place/wal/wal" data/db/pg_wal
rm -f data/db/postmaster.pid data/db/.s.PGSQL.*

# With few buffers, pages reach the data volume all the time, so a WAL of another moment would not fit them.
as_postgres pg_ctl -D data/db -w start -o "-k $place/data/db -c listen_addresses= -c shared_buffers=1MB \
    -c max_wal_size=64MB -c min_wal_size=32MB -c backend_flush_after=8" >>log 2>&1

if [[ $mode == count ]]; then
    grep -q 'redo done' log
    sql "select case when sum(delta) = (select sum(abalance) from pgbench_accounts) and
        sum(delta) = (select sum(bbalance) from pgbench_branches) then count(*) end from pgbench_history"
    exit
fi

as_postgres pgbench -h "$place/data/db" -i -s 2 postgres >>log 2>&1
as_postgres pgbench -h "$place/data/db" -n -c 4 -T 3600 postgres >>log 2>&1 &
while read -r _; do
    wanted=$(($(sql 'select count(*) from pgbench_history') + 200))
    until (($(sql 'select count(*) from pgbench_history') >= wanted)); do sleep 0.1; done
    echo committed
done
