#!/usr/bin/env bash
# title: the standby's device of a shared volume: it grows while its daemon is down, and never delays a shutdown
# disk: 1G
# timeout: 500
# kernels: newest
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

modprobe veth 2>/dev/null || true
make_store
nodes=3
cluster=$store/cluster
mkdir "$cluster"
export QUBLK_SILENCE=10m # The frozen writer must keep its turn.
source=/dev/ublkb0 standby=/dev/ublkb1

has_size() { (($(blockdev --getsize64 "$1") == $2 << 20)); }
block_at() { dd if="$1" bs=1M skip="$2" count=1 iflag=direct status=none; }

# end_daemon SIGNAL I
end_daemon() {
    local pid
    pid=$(cluster_pid "$2")
    kill "-$1" "$pid"
    within 30 is_gone "$pid"
}

cluster_begin
within 60 cluster_has_voters 3
node 1 volume create tank --size 32M
node 1 volume attach tank --ublk
mkfs.ext4 -q "$source"
mkdir /tmp/tank
mount "$source" /tmp/tank
if node 1 volume share tank beta 2>/tmp/refusal; then fail 'a mounted volume was shared'; fi
grep 'is mounted at /tmp/tank' /tmp/refusal
umount /tmp/tank
node 1 volume share tank beta
head -c 1M /dev/urandom >/tmp/block

say "the volume grows while the standby's daemon is down"
block_at "$source" 0 >/dev/null
end_daemon KILL 2
node 1 volume resize tank 64M
within 60 has_size "$source" 64
dd if=/tmp/block of="$source" bs=1M seek=63 oflag=direct status=none
cluster_start 2
within 60 has_size "$standby" 64
block_at "$standby" 63 | cmp - /tmp/block
block_at "$source" 63 | cmp - /tmp/block
no_io_errors

say 'a standby whose new device waits for the turn stops at once'
end_daemon KILL 2
detach "$(number "$standby")" --force
cluster_signal STOP 1
cluster_start 2
within 60 test -e "/sys/block/${standby#/dev/}"
end_daemon TERM 2

say 'both continue'
cluster_signal CONT 1
cluster_start 2
within 60 has_size "$standby" 64
block_at "$standby" 63 | cmp - /tmp/block
block_at "$source" 63 | cmp - /tmp/block
cluster_end
