#!/usr/bin/env bash
# title: nodes whose disks are slow or fail, and whose clock is set: a filesystem on their volume goes on
# disk: 3G
# memory: 2G
# timeout: 900
# full-timeout: 2400
# kernels: newest 6.18 6.12
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

export DM_DISABLE_UDEV=1
for module in dm-flakey dm-delay; do modprobe "$module" || fail "this kernel has no $module"; done
modprobe veth 2>/dev/null || true
rounds=$(pick 1 5)
nodes=3
cluster=/mnt/cluster
sectors=$(($(blockdev --getsz /dev/vda) / nodes / 8 * 8))

# table NODE well|slow|failing: of the node's disk; slow is 100 ms for each request.
table() {
    local place="/dev/vda $((($1 - 1) * sectors))"
    case $2 in
        well) echo "0 $sectors linear $place" ;;
        slow) echo "0 $sectors delay $place 100" ;;
        failing) echo "0 $sectors flakey $place 0 3600" ;;
    esac
}

disk() {
    dmsetup suspend --nolockfs "disk$1"
    dmsetup load "disk$1" --table "$(table "$1" "$2")"
    dmsetup resume "disk$1"
}

shown() { node "$1" volume show tank --json; }
is_healthy() { shown 2 | grep -q '"health": "healthy"'; }
is_served() { shown "$1" | grep -q '"stage": "serving"'; }

for i in 1 2 3; do
    mkdir -p "$cluster/$i/data"
    dmsetup create "disk$i" --table "$(table "$i" well)"
    mkfs.ext4 -q -F "/dev/mapper/disk$i"
    mount "/dev/mapper/disk$i" "$cluster/$i/data"
    rmdir "$cluster/$i/data/lost+found"
done
cluster_begin
node 1 volume create tank --size 128M
node 1 volume attach tank --ublk
dev=$(shown 1 | sed -n 's/^ *"device": "\([^"]*\)".*/\1/p')
make_fs ext4 "$dev"
mkdir -p /mnt/fs
mount "$dev" /mnt/fs

load_begin /mnt/fs
load_goes_on 'all is well'

# mend NODE: restores its disk, remounts its filesystem and restarts its daemon.
mend() {
    local pid
    disk "$1" well
    pid=$(cluster_pid "$1")
    if [[ -n $pid ]]; then
        kill -9 "$pid"
        within 20 is_gone "$pid"
    fi
    umount "$cluster/$1/data"
    e2fsck -fp "/dev/mapper/disk$1" >/tmp/fsck.log || (($? == 1)) || fail "$(cat /tmp/fsck.log)"
    mount "/dev/mapper/disk$1" "$cluster/$1/data"
    cluster_start "$1"
}

for ((round = 1; round <= rounds; round++)); do
    # The third has a replica only, the first serves the volume, too.
    for i in 3 1; do
        disk "$i" slow
        load_goes_on "the disk of node $i is slow"
        disk "$i" well
        within 90 is_healthy
        disk "$i" failing
        load_goes_on "the disk of node $i fails"
        allow_hung_tasks
        mend "$i"
        within 90 is_served 1
        forbid_hung_tasks
        within 90 is_healthy
        load_goes_on "the disk of node $i was mended"
    done

    for step in 7200 -14400 7200; do
        date -s "@$(($(date +%s) + step))" >/dev/null
        load_goes_on "the clock was set by $step s"
        cluster_signal KILL 3
        sleep 1
        cluster_start 3
        within 90 is_healthy
    done
done

load_end
umount /mnt/fs
check_fs ext4 "$dev"
node 1 volume scrub tank
node 1 volume detach tank
are_equal "$cluster"/{1,2,3}/data/replicas/*.img || fail 'the images differ'
cluster_end
