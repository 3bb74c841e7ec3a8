# shellcheck shell=sh
# What the installation scripts of all formats share. eng/package copies it into each.

say() { printf 'qublk: %s\n' "$@" >&2; }

has_systemd() { [ -d /run/systemd/system ]; }

# setting NAME DEFAULT: a directory from the daemon's settings.
setting() {
    value=$(tr -d '\000\r\n' 2>/dev/null </etc/qublk/qublk.json |
        sed -n 's|.*"'"$1"'"[[:space:]]*:[[:space:]]*"\([^"]*\)".*|\1|p')
    echo "${value:-$2}"
}

# Fails if the node's files need a newer program than this package has.
check_level() {
    data=$(setting data /var/lib/qublk)
    needed=$(sed -n 's/^ *"level": *\([0-9][0-9]*\).*/\1/p' "$data/node.json" 2>/dev/null) || true
    [ "${needed:-0}" -gt "@LEVEL@" ] || return 0
    say "version @VERSION@ has level @LEVEL@, but the node in $data needs level $needed," \
        "because its cluster has used newer abilities. Nothing was changed." \
        "Keep the installed version, or install a newer one."
    return 1
}

# Prints what depends on the program on this host, each with the command that ends it.
list_users() {
    run=$(setting run /run/qublk)
    for file in "$run"/devices/* "$run"/volumes/*.started "$run"/volumes/*.nbd; do
        [ -e "$file" ] || continue
        case $file in "$run"/volumes/*) file=${file%.*} ;; esac
        echo "volume ${file##*/}: qublk volume detach ${file##*/}"
    done | sort -u
    for file in /run/qublk/local/*.json; do
        device=/dev/ublkb$(basename "$file" .json)
        [ ! -b "$device" ] || echo "device $device: qublk local detach $device"
    done
}

# Fails while a device or an export is served: without the program, its I/O would wait for ever.
check_unused() {
    users=$(list_users)
    [ -n "$users" ] || return 0
    if [ -e /run/qublk/remove-anyway ]; then
        rm -f /run/qublk/remove-anyway
        say "warning: I/O waits until the program is installed again, on:" "$users"
        return 0
    fi
    say "this host still serves the following. Nothing was removed. Unmount and detach each:"
    echo "$users" | sed 's/^/  /' >&2
    say "to remove the program all the same, first run: touch /run/qublk/remove-anyway"
    return 1
}

# The devices' driver and permissions, without a reboot. NBD needs neither.
prepare_kernel() {
    has_systemd || return 0
    udevadm control --reload 2>/dev/null || true
    modprobe --quiet ublk_drv 2>/dev/null ||
        say "this kernel has no ublk driver, so volumes can be used only over NBD; see 'qublk doctor'"
}

# One restart, after the new files are in place: devices in use wait for the next process, so I/O only pauses.
# The units of single images and mirrors, and the targets of volumes, are left alone.
restart_running() {
    has_systemd || return 0
    systemctl daemon-reload || true
    systemctl try-restart qublk.service qublk-drill.service || report_failed_start
}

report_failed_start() { say "the daemon did not start; see 'journalctl -u qublk'"; }

report_old_processes() {
    has_systemd || return 0
    systemctl list-units --plain --no-legend --state=running 'qublk-local@*' 'qublk-mirror@*' |
        while read -r unit _; do say "$unit runs the former version until: systemctl restart '$unit'"; done
}

# report_shadows FILE...: files of an installation by hand, which are used instead of the package's.
report_shadows() {
    for file; do
        if [ -f "$file" ] && [ ! -L "$file" ]; then say "warning: $file hides the package's file; remove it"; fi
    done
}

report_kept_data() {
    data=$(setting data /var/lib/qublk)
    [ ! -e "$data/node.json" ] ||
        say "the node's data stays in $data. Its cluster counts the node as down until 'qublk node remove'."
}

optional_units='qublk-drill.service qublk-drill-plan.timer qublk-drill-volume.timer'

# Also removes the links of enabled instances, which would point nowhere.
disable_units() {
    # shellcheck disable=SC2086 # a list
    if has_systemd; then systemctl stop $optional_units qublk.service || true; fi
    for unit in qublk.service $optional_units qublk-local@.service qublk-mirror@.service; do
        systemctl --quiet disable "$unit" 2>/dev/null || true
    done
}
