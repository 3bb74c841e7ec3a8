#!/usr/bin/env bash
# title: a kernel without ublk: doctor says what works, and ext4 over NBD outlives the loss of a node
# disk: 1G
# memory: 1G
# modules: nbd
# timeout: 400
# kernels: 6.1
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

make_store
nodes=3
cluster=$store/cluster
mkdir "$cluster" /mnt/fs
export QUBLK_NO_NETNS=1

is_healthy() { node 1 volume show tank --json | grep -q '"health": "healthy"'; }

say "doctor on $(uname -r)"
expect_code 0 "$qublk" doctor --need node --need nbd
says 'verdict: nbd-only'
expect_code 3 "$qublk" doctor
says 'qublk doctor --need nbd'

say 'three nodes and a volume'
cluster_begin
within 60 cluster_has_voters 3
node 1 volume create tank --size 16M
node 1 volume attach tank
[[ $(readlink "$cluster/1/run/devices/tank") == /dev/nbd* ]] || fail 'the device is not of kernel NBD'
node 1 volume detach tank
node 1 volume attach tank --nbd /tmp/tank.nbd
nbd-client -unix /tmp/tank.nbd /dev/nbd0 -name tank -block-size 4096
make_fs ext4 /dev/nbd0
mount /dev/nbd0 /mnt/fs
head -c 2M /dev/urandom >/tmp/data
dd if=/tmp/data of=/mnt/fs/before bs=1M conv=fsync status=none

say 'a node is killed, misses writes and returns'
cluster_signal KILL 3
dd if=/tmp/data of=/mnt/fs/meanwhile bs=1M conv=fsync status=none
umount /mnt/fs
check_fs ext4 /dev/nbd0
no_io_errors
cluster_start 3
within 90 is_healthy
nbd-client -d /dev/nbd0
node 1 volume detach tank
cluster_end

say 'every image has both files'
for i in 1 2 3; do
    image=$(find "$cluster/$i/data" -name '*.img')
    for file in before meanwhile; do
        debugfs -R "cat $file" "$image" 2>/dev/null | cmp - /tmp/data
    done
done
