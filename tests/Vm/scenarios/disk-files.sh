#!/usr/bin/env bash
# title: disks in files and encrypted disks on a Debian host: power cuts under load, boots, growth, a lost key
# debian: xfsprogs,cryptsetup-bin,systemd-cryptsetup
# disk: 512M
# cache: volatile
# timeout: 900
# boots: 3
# full-boots: 10
# kernels: 6.12 newest
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"

disks=/var/lib/qublk-disks
devices=/run/qublk/devices
key=/etc/cryptsetup-keys.d/qublk_vdb.key
pattern='This must not be on the raw device.'
# Each has one replica, so no other can hide a loss.
volumes=(plain small vdb safe)
# The load writes below this sector, and write_sectors above it.
first_sector=20480

has_state() { "$qublk" disk list | grep -q "^alpha  *$1  *$2 "; }
has_flushed() { (($(grep -c ^Flushed "$NOTES/$1") > $2)); }
sum_of() { dd if="$devices/$1" bs=1M iflag=direct status=none | md5sum; }

set_up() {
    local volume
    "$qublk" node init --address 127.0.0.1 --name alpha
    "$qublk" disk add $disks/pool.img --size 512M --replaces data --class pool
    expect_code 6 "$qublk" disk add $disks/safe.img --size 512M --encrypt --class safe
    "$qublk" disk add $disks/safe.img --size 512M --encrypt --class safe --key-file "${key/vdb/safe}"
    "$qublk" disk add /dev/vdb --encrypt --class vdb
    "$qublk" volume create plain --size 16M --class pool
    "$qublk" volume create small --size 16M --class pool --block-size 512
    "$qublk" volume create safe --size 16M --class safe
    "$qublk" volume create vdb --size 16M --class vdb --block-size 512
    for volume in "${volumes[@]}"; do
        "$qublk" volume attach "$volume" --ublk
        dd if=<(yes "$pattern" || true) of="$devices/$volume" bs=1M seek=10 count=2 iflag=fullblock \
            conv=fsync,nocreat status=none
    done
}

# Numbers one sector after the other, in blocks that a snapshot shares.
write_sectors() {
    local number
    for ((number = $(wc -l <"$NOTES/sectors") + 1; number < 12000; number++)); do
        printf '%0511d\n' "$number" | dd of=$devices/small seek=$((first_sector + number)) oflag=direct \
            conv=fsync,nocreat status=none
        printf '%0511d\n' "$number" >>"$NOTES/sectors"
        sleep 0.5
    done
}

check_data() {
    local volume
    for volume in "${volumes[@]}"; do
        within 180 test -b "$devices/$volume"
        "$guest" volume-check "$devices/$volume" "$NOTES/$volume" flushed || fail "$volume has lost writes"
    done
    [[ -s $NOTES/sectors ]] || fail 'no sector was written'
    cmp --bytes "$(wc -c <"$NOTES/sectors")" "$NOTES/sectors" $devices/small 0 $(((first_sector + 1) * 512))
    "$qublk" volume create "clone$BOOT" --from "small@quiet$((BOOT - 1))"
    "$qublk" volume attach "clone$BOOT" --ublk
    sum_of "clone$BOOT" | cmp - "$NOTES/snapshot"
    say 'no flushed write is lost, and the snapshot has its bytes'
}

check_files() {
    local name
    for name in pool safe; do
        [[ $(losetup --noheadings --raw --output DIO,LOG-SEC --associated $disks/$name.img) == '1 512' ]] ||
            fail "$name has not one loop device with direct I/O: $(losetup)"
        expect_code 1 fstrim $disks/$name
        (($(stat --format '%b * %B >= %s' $disks/$name.img))) || fail "$name.img has holes"
    done
}

check_order() {
    local name mounted started
    started=$(systemctl show --value --property ExecMainStartTimestampMonotonic qublk)
    for name; do
        mounted=$(systemctl show --value --property ActiveEnterTimestampMonotonic "$disks/$name")
        ((mounted > 0 && mounted < started)) || fail "$name was not mounted before the daemon started"
    done
}

# The load still runs when the scenario ends, and the machine loses its power.
work() {
    local volume name loads=()
    "$qublk" snapshot create small --name "quiet$BOOT"
    sum_of small >"$NOTES/snapshot"
    for volume in "${volumes[@]}"; do
        "$guest" volume-work "$devices/$volume" "$NOTES/$volume" "$((seed + BOOT))" "$(pick 12000 4000)" &
        loads+=($!)
    done
    touch "$NOTES/sectors"
    write_sectors &
    loads+=($!)
    if ((BOOT == 2)); then
        for name in pool safe; do
            "$qublk" disk add $disks/$name.img --size 640M
            (($(stat --file-system --format '%b * %S' $disks/$name) > 512 << 20)) || fail "$name has not grown"
        done
    fi
    if ((BOOT == BOOTS - 1)); then mv $key /srv/key && sync /srv; fi
    "$qublk" snapshot create small --name "busy$BOOT"
    for volume in "${volumes[@]}"; do
        within 120 has_flushed "$volume" $(($(grep -c ^Flushed "$NOTES/$volume" || true) + 2))
    done
    for load in "${loads[@]}"; do kill -0 "$load"; done
    say 'the power is cut'
}

unlock() {
    within 60 has_state vdb missing
    expect_code 0 "$qublk" disk list
    says "key file $key are there, and unlock it on its host: systemctl start $disks/vdb"
    expect_code 5 "$qublk" disk add /dev/vdb
    expect_code 1 "$qublk" disk add /dev/vdb --key-file /etc/passwd
    cp /srv/key $key
    systemctl start $disks/vdb
    within 60 has_state vdb ok
    say 'a disk without its key was missing, and is unlocked'
}

# As on a host that was installed anew, nothing is left of the disk but the device and a copy of its key.
add_again() {
    "$qublk" volume detach vdb
    systemctl stop qublk $disks/vdb
    systemctl stop systemd-cryptsetup@qublk_vdb
    [[ ! -e /dev/mapper/qublk_vdb ]]
    sed -i /qublk_vdb/d /etc/fstab /etc/crypttab
    rm $key
    systemctl start qublk
    "$qublk" disk add /dev/vdb --key-file /srv/key
    "$qublk" volume attach vdb --ublk --wait
    "$guest" volume-check $devices/vdb "$NOTES/vdb" acknowledged
}

run_host() {
    within 300 test -S /run/qublk/admin.sock
    within 60 systemctl is-active qublk
    say 'the daemon runs'
    case $BOOT in
        1) set_up ;;
        "$BOOTS") check_order pool safe; unlock ;;
        *) check_order pool safe vdb ;;
    esac
    check_files
    if ((BOOT > 1)); then check_data; fi
    if ((BOOT < BOOTS)); then
        work
    else
        add_again
        systemctl start --no-block poweroff.target
    fi
}

install_units() {
    local units=$store/etc/systemd/system unit
    cp "$root"/deploy/systemd/qublk{,-disk@}.service "$units"
    ln -s "$qublk" $store/usr/bin/qublk
    ln -s ../qublk.service "$units/multi-user.target.wants"
    { printf '[Service]\nWatchdogSec=0\n' && env | sed -n 's/^\(DOTNET\|QUBLK\)_/Environment=&/p'; } >>"$units/qublk.service"
    # Each costs the emulator time, as does udev's look at devices that are no disks.
    for unit in terminal e2scrub_reap systemd-{logind,binfmt,random-seed,journal-flush} modprobe@{drm,efi_pstore,fuse}; do
        ln -sf /dev/null "$units/$unit.service"
    done
    sed 's/^ExecStart=.*/ExecStart=udevadm trigger --action=add --subsystem-match=block/' \
        $store/lib/systemd/system/systemd-udev-trigger.service >"$units/systemd-udev-trigger.service"
    sync --file-system $store
}

if [[ ${1:-} == host ]]; then
    run_host
    exit
fi

# The kernel asks BusyBox for modules, which unlike kmod does not wait for one that is already being loaded.
for module in loop xfs dm-crypt; do modprobe $module; done
for module in aesni-intel xts ecb; do modprobe -q $module || true; done
mount --mkdir /dev/vda $store
if ((BOOT == 1)); then install_units; fi
for directory in /tmp /run; do mount -t tmpfs none $store$directory; done
for directory in /dev /sys "$root" "${qublk%/*}" "$NOTES" ${DOTNET_ROOT:+"$DOTNET_ROOT"}; do
    mount --mkdir --rbind "$directory" "$store$directory"
done
echo on >/proc/sys/kernel/printk_devkmsg
# The host is a namespace of processes and mounts, whose first process is systemd.
unshare --pid --fork --mount-proc=$store/proc sh -ec "cd $store; pivot_root . mnt; umount --lazy /mnt
    container=vm exec /lib/systemd/systemd --system --show-status=no --log-target=kmsg" &
host=$!
disown
within 60 pgrep -x -P "$host" systemd
in_host() { nsenter --target "$(pgrep -P "$host")" --pid --mount --root --wd "$@"; }
if ! in_host "$root/tests/Vm/scenarios/disk-files.sh" host; then
    in_host journalctl --lines 60 >&2
    fail 'in the host'
fi
if dmesg | grep 'ordering cycle'; then fail 'units wait for each other'; fi
((BOOT == BOOTS)) || exit 0

within 180 is_gone "$host"
[[ -z $(losetup) && ! -e /sys/block/dm-0 && ! -e /sys/block/dm-1 ]] || fail 'the shutdown has left devices'
if dmesg | grep -E 'qublk.*(timed out|Failed unmounting)|Failed unmounting.*qublk.x2ddisks'; then fail 'in the shutdown'; fi
check_fs xfs $store$disks/pool.img
export LC_ALL=C
grep -qF "$pattern" $store$disks/pool.img || fail 'the search does not even find the pattern on a plain disk'
expect_code 1 grep -lF "$pattern" /dev/vdb $store$disks/safe.img
say 'the raw devices do not have the pattern'
