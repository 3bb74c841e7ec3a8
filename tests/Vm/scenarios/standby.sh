#!/usr/bin/env bash
# title: a standby on btrfs follows ext4 on ublk through a full disk; it takes over, and gives back
# disk: 1G 1G
# timeout: 900
# kernels: newest 6.12
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

# Each site is a cluster of one node. Node 2 has the second disk.
make_store xfs
nodes=2
cluster=$store/cluster
mkdir -p "$cluster/2" /mnt/fs /mnt/fs2
make_fs btrfs /dev/vdb
mount /dev/vdb "$cluster/2"
export QUBLK_DRILLS=volume
for i in 1 2; do
    QUBLK_REMOTE=$(cluster_address "$i") cluster_start "$i"
    node "$i" node init --address "$(cluster_address "$i")" --name "${cluster_names[i]}"
done

# serve NODE VOLUME: attaches it, and prints its device.
serve() { node "$1" volume attach "$2" --ublk --json | member device; }
of_standby() { node 2 standby list --json | member "$1"; }
has_point_after() {
    local at
    at=$(of_standby pointAt) && [[ -n $at ]] && (($(date --date "$at" +%s) > $1))
}

fill_disk() { cat /dev/zero >>"$cluster/2/filler" 2>/dev/null || true; }

# A round that is under way waits or ends, and a new one cannot begin. Each point that expires frees room
# for another round, so the disk is filled again and again.
is_stopped() {
    fill_disk
    [[ $(of_standby problem) == *'has no space'* ]] || (($(of_standby ageSeconds | cut -d. -f1) > 40))
}

# add_file NAME: writes it in site 1, and notes the sums of all such files.
add_file() {
    dd if=/dev/urandom of="/mnt/fs/files/$1" bs=1M count=12 conv=fsync status=none
    tree_sums /mnt/fs/files >/tmp/sums
}

node 1 volume create tank --size 128M
dev=$(serve 1 tank)
make_fs ext4 "$dev"
mount "$dev" /mnt/fs
mkdir /mnt/fs/files
add_file first
load_begin /mnt/fs
node 1 access create second --role standby --volumes tank --output /tmp/first.json
node 2 standby create copy --source tank --from /tmp/first.json --every 5m --keep 2 --wait
# shellcheck disable=SC2016 # for the drill's shell
node 2 drill run site --volume copy --check 'e2fsck -fp "$1" || [ $? = 1 ]'
node 2 standby set copy --every 10s

say "the standby's disk is full"
[[ $(findmnt --noheadings --output SOURCE --target "$cluster/2") == /dev/vdb ]] || fail 'it is another disk'
fallocate --length 1G "$cluster/2/filler" 2>/dev/null || true
fill_disk
add_file second
within 120 is_stopped
node 2 standby list
[[ -n $(of_standby point) ]] || fail 'the standby has lost its point'
load_goes_on 'the standby cannot follow'
rm "$cluster/2/filler"
within 120 has_point_after "$(date +%s)"
no_io_errors

say 'site 1 is lost while it writes'
cluster_signal STOP 1
allow_hung_tasks
node 2 standby promote copy --force --yes
dev2=$(serve 2 copy)
mount "$dev2" /mnt/fs2
has_sums /mnt/fs2/files /tmp/sums
dd if=/dev/urandom of=/mnt/fs2/files/third bs=1M count=4 status=none
umount /mnt/fs2
check_fs ext4 "$dev2"
sum=$(md5sum <"$dev2")

say 'site 1 returns, keeps its own writes in a snapshot, and gets the volume back'
cluster_signal CONT 1
load_goes_on 'site 1 is back'
forbid_hung_tasks
load_end
umount /mnt/fs
own=$(md5sum <"$dev")
node 1 volume detach tank
node 2 access create first --role standby --volumes copy --output /tmp/second.json
kept=$(node 1 standby create tank --source copy --from /tmp/second.json --wait --json | member diverged)
node 2 volume detach copy
node 1 standby promote tank
[[ $(md5sum <"$(serve 1 tank)") == "$sum" ]] || fail "site 1 does not have site 2's bytes"
node 1 volume create saved --from "tank@$kept" --wait
[[ $(md5sum <"$(serve 1 saved)") == "$own" ]] || fail "snapshot $kept does not have site 1's bytes"
node 1 volume detach tank
node 1 volume detach saved
cluster_end
