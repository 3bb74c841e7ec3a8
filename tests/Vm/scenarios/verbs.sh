#!/usr/bin/env bash
# title: every verb of a volume that has a device, on a kernel that cannot grow one
# disk: 1G
# timeout: 900
# kernels: 6.12
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

modprobe veth 2>/dev/null || true
make_store ext4
nodes=3
cluster=$store/cluster
mkdir "$cluster"

device_on() { echo "$cluster/$1/run/devices/tank"; }

# holds NODE MEBIBYTES: its device has that size, and the data.
holds() {
    [[ $(blockdev --getsize64 "$(device_on "$1")") == $(($2 << 20)) ]] || fail "the device has not $2 MiB"
    dd if="$(device_on "$1")" bs=1M count=1 iflag=direct status=none | cmp - /tmp/data
}

cluster_begin
within 60 cluster_has_voters 3
node 1 volume create tank --size 16M
node 1 volume attach tank --ublk
head -c 1M /dev/urandom >/tmp/data
dd if=/tmp/data of="$(device_on 1)" bs=1M oflag=direct conv=fsync status=none

say 'the volume grows without its device, and takes further changes'
expect_code 0 node 1 volume resize tank 24M
says 'keeps 16 MiB until the volume is attached again'
node 1 volume remove-replica tank 3 --yes
node 1 volume replace-replica tank 2
node 1 volume add-replica tank
node 1 volume set tank --quorum 3
node 1 volume scrub tank
node 1 volume explain tank
node 1 snapshot create tank --name one
holds 1 16

say 'a new device has the new size'
node 1 volume move tank beta
holds 2 24
node 2 volume share tank gamma
holds 3 24
node 2 volume resize tank 32M
holds 2 24
node 2 volume unshare tank beta
holds 3 24
node 3 volume detach tank
node 3 volume attach tank --ublk
holds 3 32

say 'the daemon stops under writes, which this kernel cannot hold back'
daemon=$(cluster_pid 3)
python3 "$(dirname "$0")/writes-during-stop.py" "$(device_on 3)" "$daemon" &
writer=$!
within 60 is_gone "$daemon"
if grep 'cannot continue' "$cluster/3/log"; then fail 'the stop has failed'; fi
cluster_start 3
wait "$writer"
holds 3 32
no_io_errors
node 3 volume detach tank
node 3 volume delete tank --yes

say 'a snapshot has the files that were saved before it, and no repository is put on a volume'
node 1 volume create files --size 32M
node 1 volume attach files --ublk
mkfs.ext4 -q "$cluster/1/run/devices/files"
mkdir "$store/files"
mount -o commit=600 "$cluster/1/run/devices/files" "$store/files"
expect_code 2 node 1 backup init "$store/files/backups"
says 'is on volume files'
cp /tmp/data "$store/files/report"
node 2 snapshot create files --name saved
umount "$store/files"
node 1 volume create saved --from files@saved
node 1 volume attach saved --ublk
mount "$cluster/1/run/devices/saved" "$store/files"
cmp /tmp/data "$store/files/report"
umount "$store/files"

say 'a process that cannot see who has a device open does not stop it'
dev=$(attach "$(new_image local.img 8M)")
expect_code 6 setpriv --bounding-set -sys_ptrace "$qublk" local detach "$dev"
says CAP_SYS_PTRACE
detach "$dev"
node 1 volume detach files
node 1 volume detach saved
cluster_end
