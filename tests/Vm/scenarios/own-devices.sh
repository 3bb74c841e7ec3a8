#!/usr/bin/env bash
# title: a device number that is given out again never leads to another's data, and a removed device is reported
# kernels: newest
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
    "$qublk" serve --data "$store/data" --listen 127.0.0.1 --log text 3<&- > >(tee -a "$store/log") 2>&1 &
    daemon=$!
}

# has_logged COUNT KINDS
has_logged() { (($(grep -cE ": ($2):" "$store/log") >= $1)); }

# serve NAME: a new volume whose device begins with a block of its own.
serve() {
    head -c 4k /dev/urandom >"/tmp/$1"
    api volumes "{\"name\": \"$1\", \"sizeBytes\": 4194304, \"replicas\": 1}" >/dev/null
    api "volumes/$1/attach" '{"ublk": true}' >/dev/null
    dd if="/tmp/$1" of="$run/devices/$1" bs=4k oflag=direct conv=fsync status=none
}

# holds DEVICE NAME: the device begins with that block.
holds() { dd if="$1" bs=4k count=1 iflag=direct status=none | cmp - "/tmp/$2"; }

end_process() {
    kill "-$1" "$2"
    wait "$2" || true
}

start_daemon
within 300 test -S "$run/admin.sock"
within 300 api node '{"address": "127.0.0.1", "name": "alpha"}'
say 'two volumes'
serve one
serve two
first=$(readlink "$run/devices/one") second=$(readlink "$run/devices/two")

say "an image gets the number of a volume's removed device, and waits for its own server"
exec 3<"$second"
end_process KILL "$daemon"
detach --force "$first" 3<&-
head -c 4k /dev/urandom | tee /tmp/image >"$store/image"
truncate -s 4M "$store/image"
"$qublk" local attach "$store/image" 3<&- &
within 120 test -e "$run/local/$(number "$first").json"
end_process KILL $!

say 'the daemon takes over its own device, and not that of the image'
start_daemon
within 300 has_logged 2 'resumed|resume-failed'
dd bs=4k count=1 iflag=direct status=none <&3 | cmp - /tmp/two
exec 3<&-
[[ $(readlink "$run/devices/one") != "$first" ]] || fail "volume one has taken $first from the image"
holds "$run/devices/one" one
"$qublk" local recover &
server=$!
holds "$first" image

say 'the device of a running daemon is removed only by force, and the daemon reports that'
expect_code 6 "$qublk" local detach "$second"
says 'qublk volume detach two'
holds "$second" two
detach --force "$second"
within 60 has_logged 1 device-ended
expect_code 0 api volumes/two/explain
says "another program has removed $second"
expect_code 22 api volumes/two/attach '{"ublk": true}'
says 'qublk volume detach two --force'

say 'that advice leaves the next device with the number alone'
serve three
[[ $(readlink "$run/devices/three") == "$second" && ! -L $run/devices/two ]] || fail "$(ls -l "$run/devices")"
api volumes/two/detach '{"isForced": true}' >/dev/null
api volumes/two/attach '{"ublk": true}' >/dev/null
holds "$run/devices/two" two
holds "$second" three
for name in one two three; do api "volumes/$name/detach" '{"isForced": true}' >/dev/null; done
end_process TERM "$server"
end_process KILL "$daemon"
