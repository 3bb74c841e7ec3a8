#!/usr/bin/env bash
# title: the CSI node service on kernel NBD and on ublk: growth, LUKS, restarts, a lost quorum and a fenced node
# disk: 3G
# memory: 2G
# modules: nbd
# timeout: 1200
# full-timeout: 3000
# kernels: newest 6.12 6.1
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"
# shellcheck source=eng/lib/csi.sh
. "$root/eng/lib/csi.sh"

# An emulated daemon restarts in 3 s, but has taken 18. The volume must not be released meanwhile.
export QUBLK_NO_NETNS=1 QUBLK_SILENCE=40s
make_store ext4
modprobe dm_crypt
allow_hung_tasks
nodes=3
trap '(($? == 0)) || tail -n 15 "$cluster"/?/log' EXIT

# The plugin dies after as many of its programs as /tmp/steps says. Emulated daemons would need half a minute
# for each LUKS header of the usual 16 MiB.
mkdir /tmp/fatal
for program in mount umount cryptsetup mkfs.ext4 resize2fs; do
    cat >"/tmp/fatal/$program" <<END
#!/bin/sh
[ "\$1" != luksFormat ] || set -- "\$@" --offset=1024
$(command -v "$program") "\$@" || exit
read -r left </tmp/steps && echo \$((left - 1)) >/tmp/steps
[ "\$left" != 1 ] || kill -KILL \$PPID
END
    chmod +x "/tmp/fatal/$program"
done
echo 0 >/tmp/steps

# despite_kills COMMAND...: repeats it on node 1, whose plugin dies one step later each time.
despite_kills() {
    local steps
    for steps in 1 2 3 4 5 6 7; do
        echo "$steps" >/tmp/steps
        if "$@"; then break; fi
        [[ $(</tmp/steps) == 0 ]] || fail "$* has failed by itself"
        start_plugin 1
    done
    echo 0 >/tmp/steps
    "$@"
}

start_plugin() {
    rm -f "$cluster/$1/Node.sock"
    mkdir -p "/mnt/$1"
    PATH=/tmp/fatal:$PATH cluster_spawn "$1" plugin csi node --endpoint "$cluster/$1/Node.sock"
    within 60 test -S "$cluster/$1/Node.sock"
}

# The functions below are for the volume $volume, with the passphrase $key.
use() { echo "mount { fs_type: 'ext4' } access_mode { mode: SINGLE_NODE_WRITER }"; }
staged() { echo "volume_id: '$volume' staging_target_path: '/mnt/$1/staged-$volume'"; }
stage_request() { echo "$(staged "$1") volume_capability { $(use) } secrets { key: 'passphrase' value: '$key' }"; }
stage() { csi "$1" Node NodeStageVolume "$(stage_request "$1")"; }

# create MIB [MORE]
create() {
    csi 1 Controller CreateVolume "name: '$volume' capacity_range { required_bytes: $(($1 << 20)) }
        volume_capabilities { $(use) } ${2:-}" >/dev/null
}

publish() {
    stage "$1" &&
        csi "$1" Node NodePublishVolume "$(stage_request "$1") target_path: '/mnt/$1/$volume'"
}

unpublish() {
    csi "$1" Node NodeUnpublishVolume "volume_id: '$volume' target_path: '/mnt/$1/$volume'" &&
        csi "$1" Node NodeUnstageVolume "$(staged "$1")"
}

stats() { csi "$1" Node NodeGetVolumeStats "volume_id: '$volume' volume_path: '/mnt/$1/$volume'"; }
has_failed() { stats "$1" | grep 'has failed'; }
is_healthy() { node 2 volume show "$volume" --json | grep -q '"health": "healthy"'; }
is_released() { ! node 2 volume show "$volume" --json | grep -q '"attachment"'; }

# grow MIB: on node 1. Before Linux 6.16, a ublk device grows only when it is made again.
grow() {
    local range="volume_id: '$volume' capacity_range { required_bytes: $(($1 << 20)) }"
    csi 1 Controller ControllerExpandVolume "$range" >/dev/null
    if ! message=$(csi 1 Node NodeExpandVolume "$range volume_path: '/mnt/1/$volume'"); then
        says 'restart the pod'
        [[ $kind == ublkb && $(uname -r) == 6.12* ]] || fail "the device has not grown: $message"
        unpublish 1
        publish 1
    fi
    (($(df --output=size -BM "/mnt/1/$volume" | tr -dc 0-9) > $1 * 3 / 4)) || fail "$volume has not grown"
}

restarts() {
    local round
    load_begin "/mnt/1/$volume"
    kill -KILL "$(cluster_pid 1 plugin)"
    start_plugin 1
    for ((round = 1; round <= $(pick 3 20); round++)); do
        server=$(cluster_pid 1)
        cluster_signal "$( ((round % 3)) && echo KILL || echo TERM)" 1
        within 60 is_gone "$server"
        cluster_start 1
        if ((round != 1)); then load_goes_on "restart $round of the daemon"; fi
    done
    within 120 is_healthy
    cluster_signal STOP 2
    cluster_signal STOP 3
    within 60 sh -c "QUBLK_RUN_DIR=$cluster/1/run $qublk volume show $volume --json | grep -q suspended"
    cluster_signal CONT 2
    cluster_signal CONT 3
    load_goes_on 'after the loss of the quorum'
    load_end
    no_io_errors
}

fenced() {
    within 120 is_healthy
    cluster_signal STOP 1
    within 120 is_released
    publish 2
    load_check "/mnt/2/$volume"
    cluster_signal CONT 1
    if dd if=/dev/zero of="/mnt/1/$volume/load" bs=4k count=1 conv=notrunc,fsync 2>/dev/null; then
        fail 'the old node has written'
    fi
    within 60 has_failed 1
    unpublish 1
    if stats 2 | grep 'has failed'; then fail 'the old node has detached the new one'; fi
    load_check "/mnt/2/$volume"
    unpublish 2
}

zeroed() {
    within 60 node 1 volume attach "$volume"
    dd if=/dev/zero of="$cluster/1/run/devices/$volume" bs=64k count=1 conv=fsync status=none
    within 60 node 1 volume detach "$volume"
    expect_code 1 stage 1
    says 'mount has failed'
    is_released
}

encrypted() {
    local volume=secret key='open sesame'
    create 1 'parameters { key: "encryption" value: "luks2" }'
    despite_kills publish 1
    echo 'plain words' >"/mnt/1/$volume/file"
    grow 160
    despite_kills unpublish 1
    key=wrong expect_code 1 stage 2
    says 'cryptsetup has failed'
    publish 2
    grep -q 'plain words' "/mnt/2/$volume/file"
    unpublish 2
    [[ -z $(find /dev/mapper -name 'qublk-*') ]]
    if grep -r "$key" "$cluster"/*/log || grep -rq --include '*.img' 'plain words' "$cluster/2/data"; then
        fail 'a secret is readable'
    fi
    csi 1 Controller DeleteVolume "volume_id: '$volume'"
    say 'LUKS2: grown, moved, and unreadable without its key'
}

for kind in nbd ublkb; do
    [[ $kind == nbd ]] || modprobe ublk_drv || break
    say "devices of $kind on $(uname -r)"
    cluster=$store/$kind volume=db key=''
    mkdir "$cluster"
    cluster_begin >/dev/null
    within 60 cluster_has_voters 3
    cluster_spawn 1 controller csi controller --endpoint "$cluster/1/Controller.sock"
    start_plugin 1
    start_plugin 2
    within 60 test -S "$cluster/1/Controller.sock"
    create 32
    publish 1
    [[ $(findmnt --noheadings --output SOURCE /mnt/1/db) == /dev/$kind* ]]
    expect_code 6 node 1 volume detach db
    grow 96
    say 'ext4 has grown'
    restarts
    say 'I/O has outlived restarts, and the loss of the quorum'
    fenced
    zeroed
    say 'the old node was fenced, and a damaged volume was not formatted'
    [[ $kind == nbd ]] || encrypted
    kill "$(cluster_pid 1 plugin)" "$(cluster_pid 2 plugin)" "$(cluster_pid 1 controller)"
    cluster_end
    dmesg --clear
done
