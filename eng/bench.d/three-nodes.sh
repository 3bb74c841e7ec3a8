# shellcheck shell=bash
# Prepares three nodes on this host, with their data in $store. The caller mounts something there if it
# wants to, and then calls begin.
# shellcheck source=eng/lib/cluster.sh
. eng/lib/cluster.sh

# shellcheck disable=SC2034 # for cluster.sh
qublk=$(realpath "${QUBLK_BINARY:-artifacts/qublk/qublk}") nodes=3
export QUBLK_NO_NETNS=1
# shellcheck source=eng/bench.d/links.sh
. eng/bench.d/links.sh
files=$(realpath "$(mktemp -d -p "${DIRECTORY:-/var/tmp}" qublk-bench.XXXXXX)")
# The live pages are in the run directories, which belong on a memory filesystem.
cluster=$(mktemp -d -p /dev/shm qublk-bench.XXXXXX)
store=$files/store
mkdir "$store"
trap 'cluster_end; remove_hosts; wait; unmount "$store"/? "$store"; rm -rf "$files" "$cluster"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

unmount() { for path; do ! mountpoint -q "$path" || umount --lazy "$path"; done; }

cluster_address() { echo "$subnet.95.$1"; }

fail() {
    echo "eng/bench $(basename "$0"): $1" >&2
    tail -n 20 "$files/log" "$cluster"/?/log >&2 || true
    exit 1
}

# run COMMAND...: logs the output, which matters only after a failure.
run() { "$@" >>"$files/log" 2>&1 || fail "$*"; }

# milliseconds COMMAND...: how long it runs.
milliseconds() {
    local start=${EPOCHREALTIME/./}
    run "$@"
    echo $(((${EPOCHREALTIME/./} - start) / 1000))
}

# mount_xfs NODE: gives it XFS on a sparse file of its own.
mount_xfs() {
    mkdir "$store/$1"
    truncate -s 400G "$files/disk$1"
    run mkfs.xfs -K "$files/disk$1"
    run mount -o loop,discard "$files/disk$1" "$store/$1"
    run losetup --direct-io=on "$(findmnt -n -o SOURCE "$store/$1")"
}

# extents NODE: those of its only image.
extents() { filefrag "$store/$1"/replicas/*.img | awk '{ print $2 }'; }

begin() {
    local i
    for i in 1 2 3; do
        install -d -m 700 "$store/$i" "$cluster/$i"
        ln -s "$store/$i" "$cluster/$i/data"
    done
    run cluster_begin
}

# load VOLUME OPTION...: runs fio on the first 64 MiB of a volume that node 1 serves.
load() {
    run fio --name=load --ioengine=nbd --uri="nbd+unix:///$1?socket=$cluster/1/run/volumes/$1.nbd" --size=64M \
        --time_based --output-format=json --output="$files/fio" "${@:2}"
}

# figure FILTER: a figure of the last load.
figure() { sed -n '/^{/,$p' "$files/fio" | jq ".jobs[0] | $1"; }

# await WHAT COMMAND...: for two minutes at most.
await() {
    local limit=$((SECONDS + 120))
    until "${@:2}" >/dev/null 2>&1; do
        ((SECONDS < limit)) || fail "not within time: $1"
        sleep 0.1
    done
}

is_healthy() { node 1 volume show "$1" --json | jq -e '.health == "healthy" and (.isChanging | not)'; }

# read_bytes NODE...: what their daemons have read from disks.
read_bytes() {
    local i
    for i; do cat "/proc/$(cluster_pid "$i")/io"; done | awk '$1 == "read_bytes:" { sum += $2 } END { printf "%.0f", sum }'
}

# goal WHAT VALUE least|most LIMIT: prints a row. A miss sets $missed, which is the benchmark's exit code.
missed=0
goal() {
    printf '| %s | %.2f | at %s %s |\n' "$@"
    # shellcheck disable=SC2034 # for the caller
    jq -en --arg bound "$3" "if \$bound == \"least\" then $2 >= $4 else $2 <= $4 end" >/dev/null || missed=1
}
