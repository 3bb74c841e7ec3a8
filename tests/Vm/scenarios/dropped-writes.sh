#!/usr/bin/env bash
# title: the checks of the other scenarios fail if a disk acknowledges writes and drops them
# disk: 256M
# memory: 1G
# kernels: newest
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"

export DM_DISABLE_UDEV=1
modprobe dm-flakey
sectors=$(blockdev --getsz /dev/vda)
honest="0 $sectors linear /dev/vda 0"

use_table() {
    dmsetup suspend --nolockfs disk
    dmsetup load disk --table "$1"
    dmsetup resume disk
}

# drop_writes COMMAND...: the disk drops all writes while the command runs.
drop_writes() {
    use_table "0 $sectors flakey /dev/vda 0 0 3600 1 drop_writes"
    "$@"
    use_table "$honest"
}

# must_fail TEXT COMMAND...: it fails with that in its message.
must_fail() {
    expect_code 1 "${@:2}"
    says "$1"
}

begin() {
    say "$1"
    if mountpoint --quiet /mnt/fs; then umount /mnt/fs; fi
    make_fs ext4 /dev/mapper/disk
    mount /dev/mapper/disk /mnt/fs
}

has_acknowledged() { (($(grep -c '^Written' /tmp/load) >= $1)); }

dmsetup create disk --table "$honest"
mkdir -p /mnt/fs

begin 'the load, after it has written its file several times'
load_begin /mnt/fs 0
within 120 has_acknowledged 2000
load_is_well 'on an honest disk'
drop_writes load_fails 'does not hold'

begin 'the check after the load'
load_begin /mnt/fs 0
within 120 has_acknowledged 100
cp /mnt/fs/load /tmp/earlier
within 120 has_acknowledged $(($(grep -c '^Written' /tmp/load) + 100))
kill "$load"
wait "$load" || true
dd if=/tmp/earlier of=/mnt/fs/load bs=1M oflag=direct conv=notrunc status=none
must_fail 'was acknowledged' load_check /mnt/fs

begin 'files that are still in the page cache'
mkdir /mnt/fs/tree
head -c 1M /dev/urandom >/mnt/fs/tree/file
sync
drop_writes dd if=/dev/urandom of=/mnt/fs/tree/file bs=4k count=1 conv=notrunc,fsync status=none
tree_sums /mnt/fs/tree >/tmp/want.sums
must_fail differ has_sums /mnt/fs/tree /tmp/want.sums

begin 'fio, over the blocks of an earlier run'
job=(--name=verify --directory=/mnt/fs --direct=1 --rw=randwrite --bsrange=4k-128k --size=8M --verify_backlog=32)
verify_fio "${job[@]}"
drop_writes must_fail 'bad pattern' verify_fio "${job[@]}"
