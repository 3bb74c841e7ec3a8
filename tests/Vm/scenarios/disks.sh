#!/usr/bin/env bash
# title: devices become disks only if they are blank; a disk fails every request under a filesystem
# disk: 2G 1G 1G
# memory: 2G
# timeout: 900
# kernels: newest 6.12
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

export DM_DISABLE_UDEV=1 LIBMOUNT_FSTAB=/tmp/fstab QUBLK_NO_NETNS=1 QUBLK_REBUILD=1m
modprobe dm-flakey || fail 'this kernel has no dm-flakey'
make_store ext4
nodes=3
cluster=$store/cluster
mkdir "$cluster"
cluster_begin
node 1 disk remove data

shown() { node 2 volume show "$1" "${@:2}"; }
is_on() { shown "$1" | grep -q "alpha/$2 *in-sync" && shown "$1" --json | grep -q '"health": "healthy"'; }
is_failing() { node 2 disk list | grep -q 'alpha *bad *failing'; }
device() { shown "$1" --json | sed -n 's/^ *"device": "\([^"]*\)".*/\1/p'; }

# is_refused DEVICE TEXT
is_refused() {
    local before
    before=$(head -c 4M "$1" | sha256sum)
    expect_code 6 node 1 disk add "$1" --mount-at /mnt/refused
    says "$2"
    [[ $(head -c 4M "$1" | sha256sum) == "$before" && ! -e /mnt/refused && ! -e /tmp/fstab ]] ||
        fail "a refusal has changed something: $2"
}

say 'a device with a signature, a partition or a holder is refused'
mkswap /dev/vdb >/dev/null
is_refused /dev/vdb 'has a signature: swap'
wipefs --all --quiet /dev/vdb
is_refused /dev/vdb 'holds data of an unknown kind'
dd if=/dev/zero of=/dev/vdb bs=1M count=1 oflag=direct status=none
addpart /dev/vdb 1 2048 2048
is_refused /dev/vdb 'has partitions: vdb1'
delpart /dev/vdb 1
sectors=$(blockdev --getsz /dev/vdb)
dmsetup create bad --table "0 $sectors linear /dev/vdb 0"
is_refused /dev/vdb 'is in use by dm-0'
expect_code 6 node 1 disk add /dev/vda
says 'is mounted at'

say 'blank ones get XFS, and are mounted again from their lines'
node 1 disk add /dev/mapper/bad --name bad --mount-at /mnt/bad
node 1 volume create tank --size 128M
node 1 disk add /dev/vdc --mount-at /mnt/good
node 1 disk add /dev/vdc --json | grep -q '"changed": false' || fail 'a second disk add has changed something'
umount /mnt/good
mount --all
node 1 volume create calm --size 128M
node 1 volume attach tank --ublk --wait
node 1 volume attach calm --ublk --wait
within 120 is_on tank bad
within 120 is_on calm vdc
make_fs ext4 "$(device tank)"
mkdir -p /mnt/fs
mount "$(device tank)" /mnt/fs
load_begin /mnt/fs
load_goes_on 'all is well'

say 'a disk fails every request'
dmsetup suspend --nolockfs bad
dmsetup load bad --table "0 $sectors flakey /dev/vdb 0 0 3600"
dmsetup resume bad
within 120 is_failing
load_goes_on 'the disk fails'
verify_fio --name=calm --filename="$(device calm)" --rw=randwrite --bs=64k --size=8M --direct=1
! grep 'volume calm: replica' "$cluster/1/log" || fail "the other disk's volume has suffered"
within 240 is_on tank vdc
load_goes_on 'the replica is rebuilt'
load_end
sha256sum /mnt/fs/load >/tmp/sum
umount /mnt/fs
check_fs ext4 "$(device tank)"
node 1 volume scrub tank | grep -q 'found no difference' || fail "$(shown tank)"
node 1 disk remove bad

say 'a device that is read-only, and has a limit'
node 1 volume detach tank
node 1 volume set tank --limit-iops 200
node 1 volume attach tank --ublk --read-only
[[ $(blockdev --getro "$(device tank)") == 1 ]] || fail 'the device is writable'
mount -o ro "$(device tank)" /mnt/fs
sha256sum --check --quiet /tmp/sum || fail 'the read-only device has other bytes'
umount /mnt/fs
node 1 volume detach tank
node 1 volume detach calm
cluster_end
