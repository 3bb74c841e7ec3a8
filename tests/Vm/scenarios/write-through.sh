#!/usr/bin/env bash
# title: the device of a volume with --ack durable has no cache, and its writes stay durable after a change
# disk: 1G
# timeout: 600
# kernels: newest 6.12
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

export QUBLK_NO_NETNS=1
make_store ext4
cluster=$store/cluster nodes=1 writes=200
mkdir "$cluster"
cluster_begin >/dev/null
device=$cluster/1/run/devices/db

cache() { cat "/sys/block/$(basename "$(realpath "$device")")/queue/write_cache"; }

# The flushes that reach the disk below the replica while the device is written, without any flush.
flushes() {
    local stat before
    stat=/sys/class/block/$(basename "$(findmnt --noheadings --output SOURCE "$store")")/stat
    before=$(awk '{ print $16 }' "$stat")
    dd if=/dev/urandom of="$device" bs=4k count="$writes" oflag=direct status=none
    echo $(($(awk '{ print $16 }' "$stat") - before))
}

is_durable() { [[ $(cache) == 'write through' ]] && (($(flushes) >= writes)); }

node 1 volume create db --size 16M --ack durable
node 1 volume attach db
is_durable || fail 'the writes of a new device are not durable'

node 1 volume set db --ack applied
server=$(cluster_pid 1)
cluster_signal KILL 1
within 60 is_gone "$server"
cluster_start 1
is_durable || fail 'the device sends no flushes, but its writes are no longer durable'

within 60 node 1 volume detach db
node 1 volume attach db
[[ $(cache) == 'write back' ]] || fail 'the next device has no cache either'
(($(flushes) < writes)) || fail 'every write is still synced'
within 60 node 1 volume detach db
cluster_end
