# shellcheck shell=sh
# What the installation scripts of all formats share. eng/package copies it into each.

say() { printf 'qublk: %s\n' "$@" >&2; }

has_systemd() { [ -d /run/systemd/system ]; }

settings_file=/etc/qublk/qublk.json
json_string='"(([^"\\]|\\.)*)"'

# Prints the daemon's settings on one line, without comments.
read_settings() {
    tr -d '\000' 2>/dev/null <"$settings_file" | tr '\r' '\n' |
        LC_ALL=C sed -zE 's#('"$json_string"')|//[^\n]*|/\*([^*]|\*+[^*/])*\*+/#\1#g' | tr -d '\n'
}

# setting NAME DEFAULT: a directory from the daemon's settings.
setting() {
    value=$(read_settings | sed 's|\\/|/|g' |
        LC_ALL=C sed -n 's|.*"'"$1"'"[[:space:]]*:[[:space:]]*"\([^"]*\)".*|\1|Ip')
    echo "${value:-$2}"
}

# Fails if the node's files need a newer program than this package has.
check_level() {
    data=$(setting data /var/lib/qublk)
    needed=$(sed -n 's/^ *"level": *\([0-9][0-9]*\).*/\1/p' "$data/node.json" 2>/dev/null) || true
    level=@LEVEL@
    [ "${needed:-0}" -gt "$level" ] || return 0
    say "version @VERSION@ has level $level, but the node in $data needs level $needed," \
        "because its cluster has used newer abilities. Nothing was changed." \
        "Keep the installed version, or install a newer one."
    return 1
}

# Fails if this package's daemon would not start, because it does not know a setting.
check_settings() {
    known='@SETTINGS@'
    unknown=$(read_settings | LC_ALL=C sed -E "s#${json_string}[[:space:]]*:|$json_string|[^\"]#\\1\\n#g" |
        sed -E "/^($(echo "$known" | tr ' ' '|'))?\$/Id" | paste -s -d ' ')
    [ -n "$unknown" ] || return 0
    say "version @VERSION@ does not know these settings in $settings_file: $unknown" \
        "Its daemon would not start. Nothing was changed." \
        "Remove them from the file and install again, or choose a version that has them."
    return 1
}

# Prints what depends on the program on this host, each with the command that ends it.
list_users() {
    run=$(setting run /run/qublk)
    for file in "$run"/volumes/*.server "$run"/volumes/*.device; do
        volume=$(basename "${file%.*}")
        [ ! -e "$file" ] || echo "volume $volume: qublk volume detach $volume"
    done | sort -u
    for device in $(list_local_devices); do echo "device $device: qublk local detach $device"; done
}

# The devices of single images and mirrors; each has a process of its own.
list_local_devices() {
    for file in /run/qublk/local/*.json; do
        device=/dev/ublkb$(basename "$file" .json)
        [ ! -b "$device" ] || echo "$device"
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
        say "the ublk driver could not be loaded, so volumes work only over NBD; see 'qublk doctor'"
    report_lvm
}

# LVM's files belong to its package, and the host may use LVM on a volume. So the operator sets the filter.
report_lvm() {
    lvm=$(lvmconfig --typeconfig full devices 2>/dev/null) || return 0
    case $lvm in
        *ublkb*nbd* | *nbd*ublkb* | *use_devicesfile=1*) return 0 ;;
        *ublkb*)
            say "warning: LVM's filter does not hide /dev/nbd*, which volumes get without the ublk driver." \
                "Add \"r|^/dev/nbd|\" to the filter in /etc/lvm that names ublkb."
            return 0
            ;;
    esac
    say "warning: LVM reads every volume's device, so its commands and a shutdown hang while a volume waits." \
        "Unless this host uses LVM on a volume, run:" \
        "  echo 'devices { filter = [ \"r|^/dev/ublkb|\", \"r|^/dev/nbd|\" ] }' >>/etc/lvm/lvmlocal.conf"
}

report_failed_start() { say "the daemon did not start; see 'journalctl -u qublk'"; }

report_old_processes() {
    for device in $(list_local_devices); do
        say "the former version serves $device until you restart its unit, qublk-local@ or qublk-mirror@"
    done
}

# report_shadows FILE...: files of an earlier installation, which are used instead of the package's.
report_shadows() {
    for file; do
        [ ! -f "$file" ] || say "warning: $file hides the package's file; remove it, unless you want that"
    done
}

report_kept_data() {
    data=$(setting data /var/lib/qublk)
    [ ! -e "$data/node.json" ] ||
        say "the node's data stays in $data. Its cluster counts the node as down until 'qublk node remove'."
}

# shellcheck disable=SC2034 # the scripts use it
optional_units='qublk-drill.service qublk-drill-plan.timer qublk-drill-volume.timer'
