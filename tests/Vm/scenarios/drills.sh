#!/usr/bin/env bash
# title: drills on a node under the shipped units: restart under ext4, kill, freeze without its agent; a power cut in a drill
# disk: 2G 1G
# memory: 2G
# timeout: 600
# full-timeout: 3000
# boots: 1
# full-boots: 2
# kernels: newest 6.12
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

# Alpha is the host with systemd, and the target. Beta coordinates.
export QUBLK_DRILLS=node SYSTEMD_IGNORE_CHROOT=1
nodes=3
cluster_limit=120
cluster=/mnt/peers
units=/run/systemd/system

# An emulated machine is slow, so only the verdict's other rules count. At the default rate the load alone may take
# all its time; a node then misses the coordinator's questions, and the drill is aborted.
on_alpha=(--node alpha --confirm alpha --rate 100 --steady 2s --max-recovery 60s --max-stall 90s)

host() { nsenter --target "$init" --pid --mount --net --root --wd=/ "$@"; }
main_pid() { host systemctl show --property MainPID --value "$1"; }
is_frozen() { host grep -q ') T ' "/proc/$daemon/stat"; }
is_thawed() { ! is_frozen; }
is_cut_off() { [[ $(in_node 1 nft list ruleset) == *expires* ]]; }
is_ready() { node 2 drill run freeze "${on_alpha[@]}" --dry-run; }
is_in_journal() { [[ -n $(host journalctl --quiet --unit qublk "$@") ]]; }
last_is() { node 2 drill status | grep -E '^20' | tail -n 1 | grep -q "$1"; }

# passes SCENARIO [OPTION...]
passes() {
    within 120 node 2 drill clean
    within 120 is_ready
    expect_code 0 node 2 drill run "$@" "${on_alpha[@]}"
    says 'verdict: PASS'
    say "$1: PASS; $(grep -o 'writes paused for [0-9.]* s' <<<"$message")"
}

# begins CONDITION: the drill in the background makes its fault.
begins() {
    until ("$1") 2>/dev/null; do
        kill -0 $! 2>/dev/null || fail "the drill ended before its fault was seen: $(cat /tmp/drill.log)"
        sleep 0.5
    done
}

# has_lines: the volume has both lines. A new mount has nothing in the page cache.
has_lines() {
    umount "$store"
    mount /run/qublk/devices/db "$store"
    [[ $(tr '\n' ' ' <"$store/file") == 'first second ' ]] || fail "content: $(cat "$store/file")"
}

boot() {
    local unit i
    mkdir -p "$store" "$cluster" "$units/service.d" /run/qublk
    ((BOOT > 1)) || { mkfs.ext4 -q -F /dev/vda && mkfs.ext4 -q -F /dev/vdb; }
    mount /dev/vda "$cluster"
    mount /dev/vdb /var/lib
    for unit in "$root"/deploy/systemd/qublk{.service,-drill*}; do
        sed "s#^ExecStart=qublk #ExecStart=$qublk #" "$unit" >"$units/${unit##*/}"
    done
    printf '[Service]\nEnvironment=SYSTEMD_IGNORE_CHROOT=1 QUBLK_DRILLS=node QUBLK_SILENCE=4s\n' >"$units/service.d/host.conf"
    modprobe veth
    modprobe nf_tables
    : >"$cluster/apart"
    cluster_wire
    mkdir -p "$cluster/1"
    ln -sfn /run/qublk "$cluster/1/run"
    rm -rf "$cluster"/[23]/run
    hide_host_units
    nsenter --net="/run/netns/$(cluster_namespace 1)" unshare --pid --fork --mount-proc --propagation private \
        env container=vm /lib/systemd/systemd --system --unit=basic.target --show-status=no >/tmp/systemd.log 2>&1 &
    within 20 pgrep -P $!
    init=$(pgrep -P $!)
    within 60 host systemctl is-active basic.target
    host systemctl start qublk qublk-drill qublk-drill-plan.timer qublk-drill-volume.timer
    for i in 2 3; do
        QUBLK_SILENCE=4s cluster_start "$i"
        cluster_agent "$i"
    done
}

join() {
    local token i
    node 1 node init --address "$(cluster_address 1)" --name alpha
    token=$(node 1 token create --uses 2 --json | sed -n 's/^ *"token": "\(.*\)",*$/\1/p')
    for i in 2 3; do
        node "$i" node join "$token" --address "$(cluster_address "$i")" --name "${cluster_names[$i]}"
    done
}

boot
if ((BOOT > 1)); then
    within 240 last_is INCONCLUSIVE
    ! is_cut_off || fail 'the fault has outlived the boot'
    node 2 drill clean
    node 2 drill verify "$cluster/2/data/drills" --authority /var/lib/qublk/authority.pem
    node 2 drill verify /var/lib/qublk/audit
    passes kill --for 15s
    exit 0
fi

join
node 1 volume create db --size 64M
node 1 volume attach db --ublk
make_fs ext4 "$(readlink -f /run/qublk/devices/db)"
mount /run/qublk/devices/db "$store"
echo first >"$store/file"
within 20 is_in_journal VOLUME=db NODE=alpha CODE=attached
node 1 volume set db --quorum 3
expect_code 1 host systemctl start qublk-drill-plan.service
[[ $(host systemctl show --property ExecMainStatus --value qublk-drill-plan.service) == 10 ]] ||
    fail 'the plan does not say that a volume which needs all its replicas stops'
node 1 volume set db --quorum 2
host systemctl start qublk-drill-plan.service

passes restart
says 'the filesystem stayed mounted'
echo second >>"$store/file"
has_lines
no_io_errors
[[ $full == 1 ]] || exit 0

passes kill --for 15s
says 'pauses until the fault ends'

# Only the daemon's own kernel timer is left to wake it.
within 120 is_ready
daemon=$(main_pid qublk)
node 2 drill run freeze --for 8s "${on_alpha[@]}" >/tmp/drill.log 2>&1 &
begins is_frozen
host systemctl kill --signal STOP qublk-drill
within 10 is_thawed
host systemctl kill --signal KILL qublk-drill
within 240 last_is INCONCLUSIVE
[[ $(main_pid qublk) == "$daemon" ]] || fail 'the frozen daemon was restarted'
say 'a frozen daemon wakes without its agent'

has_lines
umount "$store"
node 1 volume detach db
host systemctl start qublk-drill-plan.service

for scenario in freeze deaf mute lossy node-disk-full; do passes "$scenario" --for 15s; done

# The machine is switched off in the middle of this one.
in_node 1 python3 -m http.server 8080 --directory /run/systemd >/dev/null 2>&1 &
other_port() { in_node 2 bash -c "exec 3<>/dev/tcp/$(cluster_address 1)/8080"; }
within 60 other_port
passes cut-off --for 15s
within 120 is_ready
node 2 drill run cut-off --for 60s "${on_alpha[@]}" >/tmp/drill.log 2>&1 &
begins is_cut_off
other_port
is_cut_off
say 'another port of the host answers while it is cut off'
