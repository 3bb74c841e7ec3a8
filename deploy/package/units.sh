# shellcheck shell=sh
# The handling of units in the RPM and the tar archive; Debian has its own tools. Needs functions.sh.

# One restart, after the new files are in place: devices in use wait for the next process, so I/O only pauses.
# The units of single images and mirrors, and the targets of volumes, are left alone.
restart_running() {
    has_systemd || return 0
    systemctl daemon-reload || true
    systemctl try-restart qublk.service qublk-drill.service || report_failed_start
}

# Also removes the links of enabled instances, which would point nowhere.
disable_units() {
    # shellcheck disable=SC2086 # a list
    if has_systemd; then systemctl stop ${optional_units:?} qublk.service || true; fi
    for unit in qublk.service $optional_units qublk-local@.service qublk-mirror@.service; do
        systemctl --quiet disable "$unit" 2>/dev/null || true
    done
}
