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

# device_of SERIAL: the machine has no udev, and so no links to its devices.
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

# Stands in for nvme-cli's udev rule and for nvmf-autoconnect.service, as docs/integrate/nvme.md sets them up.
autoconnect_begin() {
    # shellcheck disable=SC2016 # for the inner shell
    busybox uevent sh -c '[ "$NVME_AEN" != 0x70f002 ] || nvme connect-all' >/dev/null 2>&1 &
    autoconnect=$!
    nvme connect-all
}

# A connect-all that still runs would add paths again.
has_left_all() { ! busybox pidof nvme && nvme disconnect-all && has_paths 0; }

autoconnect_end() {
    kill "$autoconnect"
    within 60 has_left_all
}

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
