#!/usr/bin/env bash
# title: reboots under systemd, with filesystems mounted on a volume, a mirror and images: all that was written is there
# disk: 1G 1G
# memory: 1G
# timeout: 500
# boots: 3
# full-boots: 11
# kernels: newest
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

export QUBLK_NO_NETNS=1 SYSTEMD_IGNORE_CHROOT=1
nodes=3
cluster_limit=120
cluster=/mnt/peers
units=/run/systemd/system
image=qublk-local@mnt-store-image.service
by_hand=qublk-local@mnt-store-hand.service
mirror=qublk-mirror@three.service
volume=qublk-volume@db.target
kinds=(volume mirror image)

# enable UNIT WHO: as systemctl does it, with a directory of its own.
enable() {
    mkdir -p "$units/$2.wants"
    ln -s "$units/${1/@*./@.}" "$units/$2.wants/$1"
}

# What a host has on its disk: the shipped units with this program, the lines of their recipes in fstab, and a
# service that writes to each filesystem from the moment it is there.
install_units() {
    local unit kind
    mkdir -p "$units/service.d" "$units/qublk.service.d" "$cluster/1"
    for unit in "$root"/deploy/systemd/*; do
        sed "s#^ExecStart=qublk #ExecStart=$qublk #; s#/etc/qublk/#/run/mirrors/#" "$unit" >"$units/${unit##*/}"
    done
    mkdir -p /run/mirrors
    echo "IMAGES=$store/disk/1 $store/disk/2 $store/disk/3" >/run/mirrors/mirror-three.conf
    cat >"$units/qublk.service.d/host.conf" <<END
[Service]
Environment=QUBLK_LISTEN=$(cluster_address 1) QUBLK_HOOK=$root/deploy/qublk/volume-hook
Environment=QUBLK_LOG=text QUBLK_NOTIFY=/run/receiver QUBLK_NOTIFY_SEVERITY=note
StandardOutput=append:$cluster/1/log
END
    # Like Postfix's sendmail, it lists the host's interfaces.
    printf '#!/bin/sh\nip address >/dev/null && touch /run/notified\n' >/run/receiver
    chmod +x /run/receiver
    printf '[Service]\nEnvironment=SYSTEMD_IGNORE_CHROOT=1\n' >"$units/service.d/chroot.conf"
    cat >"$units/writer@.service" <<END
[Unit]
RequiresMountsFor=/mnt/%i
[Service]
ExecStart=$root/tests/Vm/scenarios/reboot.sh write %i
END
    cat >"$units/host.target" <<END
[Unit]
Requires=basic.target
After=basic.target
AllowIsolate=yes
END
    for unit in qublk.service "$image" "$by_hand" "$mirror"; do enable "$unit" host.target; done
    for kind in "${kinds[@]}"; do enable "writer@$kind.service" "${!kind}"; done
    : >/run/fstab
    mount --bind /run/fstab /etc/fstab
    ((BOOT == 1)) || write_fstab
}

write_fstab() {
    cat >/etc/fstab <<END
/run/qublk/devices/db /mnt/volume ext4 nofail,x-systemd.requires=$volume,x-systemd.wanted-by=$volume 0 0
/run/qublk/mirrors/three /mnt/mirror ext4 nofail,x-systemd.after=$mirror,x-systemd.wanted-by=$mirror 0 0
/run/qublk/images$store/image /mnt/image ext4 nofail,x-systemd.after=$image,x-systemd.wanted-by=$image 0 0
END
}

last_written() { tail -n 1 "$store/written/$1" 2>/dev/null || echo 0; }

has_written() { (($(last_written "$1") > $2)); }

# write_lines KIND: appends lines, and syncs occasionally. A line is recorded only after it was written.
# It continues from the record, which is on another disk, so a line that a reboot lost stays missing.
write_lines() {
    local number
    number=$(last_written "$1")
    while true; do
        echo $((++number)) >>"/mnt/$1/lines"
        echo "$number" >>"$store/written/$1"
        ((number % 20 > 0)) || sync "/mnt/$1/lines"
        sleep 0.02
    done
}

# All lines that were ever written are there, and none that was not.
has_all_lines() {
    local written
    written=$(last_written "$1")
    ((written > 0)) || fail "$1: nothing was written"
    # A writer that was stopped before it could record a line writes that line again.
    cmp <(uniq "/mnt/$1/lines" | head -n "$written") <(seq "$written") || fail "$1: not the $written lines that were written"
    say "$1: all of $written lines"
}

# is_clean KIND IMAGE: its filesystem was unmounted in order.
is_clean() {
    ! dumpe2fs -h "$2" 2>/dev/null | grep -q needs_recovery || fail "$1: not unmounted in order"
    check_fs ext4 "$2"
}

first_boot() {
    local token i kind
    say 'first boot: a cluster with a volume, a mirror, images, and their filesystems'
    within 60 systemctl is-active qublk.service
    "$qublk" node init --address "$(cluster_address 1)" --name alpha
    token=$("$qublk" token create --uses 2 --json | sed -n 's/^ *"token": "\(.*\)",*$/\1/p')
    for i in 2 3; do
        node "$i" node join "$token" --address "$(cluster_address "$i")" --name "${cluster_names[$i]}"
    done
    "$qublk" volume create db --size 64M
    "$qublk" volume attach db --ublk
    within 60 test -b /run/qublk/devices/db
    within 60 test -e /run/notified
    for kind in devices/db mirrors/three "images$store/image" "images$store/hand"; do
        within 60 test -b "/run/qublk/$kind"
        make_fs ext4 "$(readlink -f "/run/qublk/$kind")"
    done
    write_fstab
    systemctl daemon-reload
    for kind in "${kinds[@]}"; do systemctl restart "writer@$kind.service"; done
}

# An unmount needs the daemon, so systemd must not let the daemon's start wait for one.
restart_during_stop() {
    say 'the daemon restarts while a user of the volume stops'
    mkfifo /run/may-stop
    systemd-run --unit=slow-stop --property={Requires,After}="$volume" --property=DefaultDependencies=no \
        --property='ExecStop=/bin/cat /run/may-stop' --property=TimeoutStopSec=infinity sleep infinity
    systemctl stop --no-block "$volume"
    timeout 90 systemctl restart qublk.service || fail "the daemon waits: $(systemctl list-jobs)"
    [[ $(systemctl is-active slow-stop || true) == deactivating ]] || fail 'the stop has ended too early'
    : >/run/may-stop
    systemctl stop "$volume"
    systemctl start "$volume"
    within 120 mountpoint /mnt/volume
}

# What the daemons have logged in this boot.
show_logs() { tail -n 40 "$cluster"/*/log | cut -c 1-250 >&2; }

# Runs inside the host until the reboot is requested.
run_host() {
    local kind
    local -A before
    within 60 systemctl is-active basic.target
    if ((BOOT == 1)); then
        first_boot
        restart_during_stop
    else
        for kind in "${kinds[@]}"; do within 120 mountpoint "/mnt/$kind"; done
        say 'all is mounted again'
    fi
    mkdir -p /mnt/hand
    within 60 test -b "/run/qublk/images$store/hand"
    mount "$(readlink -f "/run/qublk/images$store/hand")" /mnt/hand
    if ((BOOT > 1)); then
        for kind in "${kinds[@]}"; do has_all_lines "$kind"; done
        (cd /mnt/hand && sha256sum --quiet -c "$store/sum") || fail 'what was written to the mount by hand is lost'
    fi
    for kind in "${kinds[@]}"; do before[$kind]=$(last_written "$kind"); done
    for kind in "${kinds[@]}"; do within 60 has_written "$kind" $((before[$kind] + 30)); done
    # Not synced: that is for the unmount.
    head -c 2M /dev/urandom >/mnt/hand/bytes
    (cd /mnt/hand && sha256sum bytes) >"$store/sum"
    [[ $(systemctl show --property StatusText --value qublk.service) == 'serves 1 volume' ]] ||
        fail "the daemon says: $(systemctl show --property StatusText qublk.service)"
    [[ $(systemctl show --property StartLimitIntervalUSec --value qublk.service) == 0 ]] || fail 'it would be given up'
    systemctl reboot
}

case ${1:-} in
    write) write_lines "$2" ;;
    host) run_host ;;
    '')
        if ((BOOT == 1)); then
            mkfs.ext4 -q -F /dev/vda
            mkfs.ext4 -q -F /dev/vdb
        fi
        mkdir -p "$store" "$cluster"
        mount /dev/vda "$store"
        mount /dev/vdb "$cluster"
        mkdir -p "$store/lib" "$store/written"
        mount --bind "$store/lib" /var/lib
        if ((BOOT == 1)); then
            truncate -s 64M "$store/image" "$store/hand"
            mkdir "$store/disk"
            for i in 1 2 3; do
                "$qublk" replica format "$store/disk/$i" --size 64M --replica "$i" \
                    --cluster 00000000000000000000000000000c03 --volume 00000000000000000000000000000703 >/dev/null
            done
        fi
        rm -f "$cluster"/*/log
        hide_host_units
        install_units
        ((BOOT == 1)) || mv "$store/disk" "$store/late"
        echo on >/proc/sys/kernel/printk_devkmsg
        # The host is a namespace of processes and mounts, whose first process is systemd.
        unshare --pid --fork --mount-proc --propagation private env container=vm \
            /lib/systemd/systemd --system --unit=host.target --show-status=no --log-target=kmsg &
        host=$!
        disown
        within 20 pgrep -P "$host"
        init=$(pgrep -P "$host")
        # The other nodes come late, and with them the volume's quorum; so do the images of the mirror.
        if ((BOOT > 1)); then
            sleep 15
            mv "$store/late" "$store/disk"
        fi
        cluster_start 2 3
        say 'the other nodes are there'
        if ! (cd / && nsenter --target "$init" --pid --mount --root --wd=/ "$root/tests/Vm/scenarios/reboot.sh" host)
        then
            show_logs
            fail 'in the host'
        fi
        say 'goes down'
        within 180 is_gone "$host"
        say 'is down'
        if dmesg | grep 'ordering cycle'; then fail 'units wait for each other'; fi
        # The device of the volume waits for the next daemon.
        devices=(/dev/ublkb*)
        ((${#devices[@]} == 1)) || fail "devices that nobody detached: ${devices[*]}"
        is_clean image "$store/image"
        is_clean 'mount by hand' "$store/hand"
        is_clean mirror "$store/disk/1"
        is_clean volume "$store"/lib/qublk/replicas/*.img
        for i in 2 3; do
            pid=$(cluster_pid "$i")
            kill "$pid"
            within 60 is_gone "$pid"
        done
        umount /var/lib "$store" "$cluster"
        no_io_errors
        ;;
esac
