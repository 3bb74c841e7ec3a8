#!/usr/bin/env bash
# What a Guest runs, in its own mount and process namespaces: PostgreSQL and SQLite on a filesystem on an NBD
# export. At the end of standard input it shuts down cleanly and checks for damage.
#
# Usage: guest.sh DIRECTORY EXPORT, where DIRECTORY/server is the server's socket.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=eng/lib/prereq.sh
. "$root/eng/lib/prereq.sh"
# shellcheck source=eng/lib/debian.sh
. "$root/eng/lib/debian.sh"
# shellcheck source=eng/lib/qemu.sh
. "$root/eng/lib/qemu.sh"

directory=$1
# This namespace's copies of the nodes' disks would keep them mounted when a test takes them away.
findmnt --list --noheadings --output TARGET | while read -r target; do
    if [[ $target == "${directory%/*}"/ublk-cluster-* ]]; then
        umount --lazy "$target" || ! mountpoint -q "$target" # Its test may have just removed it.
    fi
done
qsd_command "$(qsd_resolve)" qemu-storage-daemon
cd "$directory"
mkdir -p fs run
touch disk log
trap 'cat log >&2' ERR

# As in a virtual machine, requests wait while no node serves the volume. The nodes know this QEMU only by its
# loader's name, so they let it return like a guest on another host.
"${command[@]}" --blockdev "driver=nbd,node-name=volume,server.type=unix,server.path=$directory/server,\
export=$2,reconnect-delay=600,open-timeout=60" --export "type=fuse,id=disk,node-name=volume,\
mountpoint=$directory/disk,writable=on,allow-other=off" &
qemu=$!
until [[ -s disk ]]; do
    kill -0 "$qemu"
    sleep 0.05
done
blkid -p disk >/dev/null || mkfs.ext4 -q disk
mount -o loop disk fs

postgres=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
as_postgres() { setpriv --reuid postgres --regid postgres --clear-groups "$postgres/$1" "${@:2}"; }
if [[ ! -e fs/postgres ]]; then
    install -d -o postgres -g postgres -m 700 fs/postgres
    as_postgres initdb -D fs/postgres --data-checksums --auth trust --locale C --encoding UTF8 >/dev/null
fi
chown postgres run
# Process numbers repeat in each new namespace, so the lock files of a killed server can name a live process.
rm -f fs/postgres/postmaster.pid run/.s.PGSQL.*.lock
as_postgres postgres -D fs/postgres -c listen_addresses= -c "unix_socket_directories=$directory/run" \
    -c shared_buffers=16MB -c client_min_messages=warning >>log 2>&1 &
database=$!
until as_postgres psql -h "$directory/run" -c '' postgres 2>/dev/null; do
    kill -0 "$database"
    sleep 0.05
done
echo ready
read -r _ || true

as_postgres pg_ctl stop --mode fast -D fs/postgres
wait "$database"
as_postgres pg_checksums --check -D fs/postgres
[[ $(sqlite3 fs/lite 'PRAGMA integrity_check') == ok ]]
umount fs
e2fsck -fn disk 2>&1
kill "$qemu"
wait "$qemu"
