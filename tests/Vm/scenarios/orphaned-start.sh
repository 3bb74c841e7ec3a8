#!/usr/bin/env bash
# title: the child that starts a device does nothing if its daemon has died meanwhile
# kernels: 6.17 6.12
# memory: 1G
# timeout: 900
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"

mkdir -p "$store"
mount -t tmpfs none "$store"
run=/run/qublk

# api PATH [BODY]: a request to the daemon. Under emulation, curl starts much sooner than the program.
api() { curl --silent --fail-with-body --unix-socket "$run/admin.sock" ${2:+--json "$2"} "http://localhost/v1/$1"; }

start_daemon() {
    "$qublk" serve --data "$store/data" --listen 127.0.0.1 --log text &
    daemon=$!
}

is_stopped() { grep -q '^State:.T' "/proc/$(cat /tmp/child)/status"; }
has_disk() { compgen -G '/sys/block/ublkb*' >/dev/null; }
has_started_or_ended() { has_disk || ! grep -qs '^State:.[^Z]' "/proc/$1/status"; }

start_daemon
within 300 test -S "$run/admin.sock"
within 300 api node '{"address": "127.0.0.1", "name": "alpha"}'
api volumes '{"name": "db", "sizeBytes": 4194304, "replicas": 1}' >/dev/null

say 'the daemon dies after its fetches, while its child has not begun'
printf '#!/bin/sh\necho $$ >/tmp/child\nkill -STOP $$\nexec "%s" "$@"\n' "$qublk" >/tmp/held
chmod +x /tmp/held
mount --bind /tmp/held "$qublk"
(api volumes/db/attach '{"ublk": true}' >/dev/null || true) &
within 300 is_stopped
umount --lazy "$qublk"
child=$(cat /tmp/child)
grep -qa start-ublk-device "/proc/$child/cmdline"
kill -KILL "$daemon"
wait "$daemon" || true
kill -CONT "$child"
within 60 has_started_or_ended "$child"
! has_disk || fail "the child has started its dead daemon's device"

say 'the next daemon removes that device, and serves the volume'
start_daemon
within 300 api volumes/db/attach '{"ublk": true}'
within 300 test -b "$run/devices/db"
head -c 4k /dev/urandom >/tmp/block
dd if=/tmp/block of="$run/devices/db" bs=4k oflag=direct conv=fsync status=none
dd if="$run/devices/db" bs=4k count=1 iflag=direct status=none | cmp - /tmp/block
[[ $(compgen -G '/dev/ublkc*' | wc -l) == 1 ]] || fail "a device was left behind: $(echo /dev/ublkc*)"
within 60 api volumes/db/detach '{}'
kill "$daemon"
wait "$daemon"
no_io_errors
