#!/usr/bin/env bash
# title: the local verbs with --if-not-exists and --if-exists, twice at once and once more
# disk: 1G
# timeout: 600
# kernels: newest
. "$(dirname "$0")/lib.sh"

# repeat ARG...: two runs at once succeed, one of them reports a change, and a third run reports none.
repeat() {
    "$qublk" "$@" --json >/tmp/first.json &
    local first=$!
    expect_code 0 "$qublk" "$@" --json
    wait "$first" || fail "the concurrent run of '$*' failed"
    message+=$(cat /tmp/first.json)
    says '"changed": true'
    expect_code 0 "$qublk" "$@" --json
    [[ $message != *'"changed": true'* ]] || fail "'$*' changed something again: $message"
}

make_store
image=$(new_image data.img 64M)

say 'an image'
repeat local attach "$image" --background --if-not-exists
says '"changed": false'
[[ -b /dev/ublkb0 && ! -e /dev/ublkb1 ]] || fail 'not exactly one device'
expect_code 6 "$qublk" local attach "$image" --read-only --background --if-not-exists
says 'readOnly is false, not true'
repeat local resize "$image" 128M

say 'a device that waits for a server'
expect_code 0 "$qublk" local recover --if-exists
pid=$(field 0 pid)
kill -9 "$pid"
within 60 is_gone "$pid"
is_waiting() { [[ -z $(field 0 pid) ]]; }
within 60 is_waiting
expect_code 6 "$qublk" local attach "$image" --background --if-not-exists
says 'add --take-over'
repeat local attach "$image" --background --if-not-exists --take-over
repeat local detach "$image" --if-exists
expect_code 0 "$qublk" local detach 0 --if-exists
expect_code 5 "$qublk" local detach 0
expect_code 0 "$qublk" local recover "$image" --if-exists

say 'a mirror'
id=0123456789abcdef0123456789abcdef
for replica in 1 2; do
    "$qublk" replica format "$store/$replica.img" --size 16M --cluster $id --volume $id --replica $replica
done
repeat local mirror "$store/1.img" "$store/2.img" --background --if-not-exists
detach "$store/1.img"
