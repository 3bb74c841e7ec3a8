#!/usr/bin/env bash
# title: ext4 on a ublk volume of two replicas goes on without either node; the witness has 256 MB
# disk: 2G
# memory: 2G
# timeout: 900
# kernels: newest
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

modprobe veth 2>/dev/null || true
make_store
nodes=3
cluster=$store/cluster
mkdir "$cluster"

shown() { node "$1" volume show tank --json; }
device() { shown "$1" | sed -n 's/^ *"device": "\([^"]*\)".*/\1/p'; }
has_device() { [[ -b $(device "$1") ]]; }
is_healthy() { shown 3 | grep -q '"health": "healthy"'; }
is_alone() { shown 3 | grep -q '"isExcluded": true'; }

say 'two nodes, and a witness that the kernel holds to 256 MB'
small=/tmp/cgroup/witness
mkdir /tmp/cgroup
mount -t cgroup2 none /tmp/cgroup
echo +memory >/tmp/cgroup/cgroup.subtree_control
mkdir "$small"
echo 256000000 >"$small/memory.max"
: >"$cluster/apart"
cluster_wire
cluster_start 1 2
(
    echo "$BASHPID" >"$small/cgroup.procs"
    cluster_start 3
)
grep -qx "$(cluster_pid 3)" "$small/cgroup.procs" || fail 'the witness has no limit'
node 1 node init --address "$(cluster_address 1)" --name alpha
token=$(node 1 token create --uses 2 --json | sed -n 's/^ *"token": "\(.*\)",*$/\1/p')
node 2 node join "$token" --address "$(cluster_address 2)" --name beta
node 3 node join "$token" --address "$(cluster_address 3)" --name gamma --witness --wait

node 1 volume create tank --size 128M --failover auto
node 1 volume attach tank --ublk
dev=$(device 1)
make_fs ext4 "$dev"
mkdir -p /mnt/fs /mnt/fs2
mount "$dev" /mnt/fs
load_begin /mnt/fs 200
within 90 is_healthy

cluster_signal STOP 2
load_goes_on 'the other node is frozen'
is_alone || fail "no replica is excluded: $(shown 3)"
echo alone >/mnt/fs/kept
cluster_signal CONT 2
within 120 is_healthy
sync
load_goes_on 'the other node is back'
no_io_errors

say 'the host is lost while it writes, and the node that was excluded goes on alone'
allow_hung_tasks
cluster_signal KILL 1
within 90 has_device 2
dev2=$(device 2)
mount "$dev2" /mnt/fs2
[[ $(cat /mnt/fs2/kept) == alone ]] || fail 'what one replica had alone is lost'
load_check /mnt/fs2
verify_fio --name=after --directory=/mnt/fs2 --rw=write --bs=64k --size=16M --direct=1
umount /mnt/fs2
cluster_start 1
load_fails 'failed with'
forbid_hung_tasks
within 60 test ! -e "$dev"
umount /mnt/fs 2>/dev/null || umount -l /mnt/fs
within 120 is_healthy
check_fs ext4 "$dev2"
node 2 volume detach tank
are_equal "$cluster"/{1,2}/data/replicas/*.img || fail 'the images differ'

grep -qx 'oom 0' "$small/memory.events" || fail "the witness ran out of memory: $(cat "$small/memory.events")"
say "the witness's peak: $(($(cat "$small/memory.peak") >> 20)) MiB charged," \
    "$(awk '/VmHWM/ { print int($2 / 1024) }' "/proc/$(cluster_pid 3)/status") MiB resident"
cluster_end
