#!/usr/bin/env bash
# The shell of the NVMe host of bed.sh: runs each line of its input, and ends at the first that fails.
exec 2>&1
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/../scenarios/lib.sh"

ip route add default via 10.97.84.1
mount -t tmpfs none /etc/nvme
echo "$HOST_NAME" >/etc/nvme/hostnqn
echo "${HOST_NAME##*:}" >/etc/nvme/hostid
mkdir -p /mnt/fs

# device_of SERIAL: without udev, the machine has no links to its devices.
device_of() {
    local disk serial
    for disk in /sys/devices/virtual/nvme-subsystem/*/nvme*n*; do
        read -r serial <"${disk%/*}/serial"
        if [[ $serial == "$1" && -b /dev/${disk##*/} ]]; then
            echo "/dev/${disk##*/}"
            return
        fi
    done
    return 1
}

# has_paths COUNT [STATE]: there are so many controllers, and all are connected, or in that state.
has_paths() {
    [[ $(cat /sys/class/nvme/*/state 2>/dev/null | sort | uniq -c | xargs) == "$1 ${2:-live}" ]] ||
        { (($1 == 0)) && [[ -z $(ls /sys/class/nvme) ]]; }
}

# Each controller has the guide's keep-alive, pause and limit for reconnecting.
has_options() {
    local controller
    for controller in /sys/class/nvme/*; do
        [[ $(cat "$controller"/{kato,reconnect_delay,ctrl_loss_tmo} | xargs) == '2 1 off' ]] || return 1
    done
}

# guide_block N: that block of code in the guide's section on staying connected.
guide_block() {
    awk -v wanted="$1" '/^## / { inside = $0 == "## Stay connected" }
        inside && /^ *```/ { fences++; next }
        inside && fences == 2 * wanted - 1 { print substr($0, 4) }' "$root/docs/integrate/nvme.md"
}

# use_secret SECRET: stores it with the guide's command.
use_secret() {
    echo "$1" >/etc/nvme/hostkey
    rm -f /etc/nvme/config.json
    (cd /etc/nvme && eval "$(grep -F '>config.json' "$root/docs/integrate/nvme.md")")
}

# start_systemd FSTAB_LINE: with udev and nvme-cli's units, set up as the guide says, in a namespace of processes.
start_systemd() {
    local units=/etc/systemd/system
    hide_host_units
    guide_block 1 | sed 's/10\.0\.0\./10.97.83./' >/etc/nvme/discovery.conf
    mkdir $units/{nvmf-autoconnect.service.d,nvmf-connect@.service.d,default.target.wants}
    guide_block 2 >$units/nvmf-autoconnect.service.d/override.conf
    # The module is loaded, and this machine may have no /sbin/modprobe.
    printf '[Service]\nExecStartPre=\n' >$units/nvmf-autoconnect.service.d/module.conf
    guide_block 3 >$units/nvmf-connect@.service.d/override.conf
    ln -s /lib/systemd/system/nvmf-autoconnect.service $units/default.target.wants
    ln -s ../systemd-udevd.service /lib/systemd/system/sysinit.target.wants
    printf '[Unit]\nRequires=basic.target\nWants=remote-fs.target\nAllowIsolate=yes\n' >$units/default.target
    echo "$1" >/run/fstab
    mount --bind /run/fstab /etc/fstab
    echo on >/proc/sys/kernel/printk_devkmsg
    unshare --pid --fork --mount-proc --propagation private env container=vm \
        /lib/systemd/systemd --system --show-status=no --log-target=kmsg &
    systemd=$!
    within 60 pgrep -x -P "$systemd" systemd
}

under_systemd() { SYSTEMD_IGNORE_CHROOT=1 nsenter --target "$(pgrep -P "$systemd")" --pid --mount --root --wd=/ "$@"; }

refusals() { dmesg | grep -c 'Connect command failed' || true; }

has_refusals() { (($(refusals) >= $1)); }

has_size() { [[ $(blockdev --getsize64 "$1") == $(numfmt --from=iec "$2") ]]; }

# Beside the load, which checks the data: commits a block again and again, and notes when.
probe_begin() {
    : >/tmp/commits
    while [[ ! -e /tmp/load.stop ]]; do
        dd if=/dev/zero of=/mnt/fs/probe bs=4k count=1 conv=notrunc,fsync status=none
        echo "$EPOCHREALTIME" >>/tmp/commits
        sleep 0.05
    done &
    probe=$!
}

probe_end() { wait "$probe"; }

has_commits() { (($(wc -l </tmp/commits) >= $1)); }

# Waits for more commits, and prints the longest pause since its last call.
longest_pause() {
    within 120 has_commits $(($(wc -l </tmp/commits) + 10))
    awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { printf "%.1f\n", most }' /tmp/commits
    echo "$EPOCHREALTIME" >/tmp/commits
}

# Linux 6.1 counts requests only for each path.
load_requests() { awk '{ sum += $1 + $5 } END { print sum }' /sys/block/nvme*c*n*/stat; }

while read -r line; do
    eval "$line" </dev/null
    echo 'host: done'
done
