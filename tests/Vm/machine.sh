#!/usr/bin/env bash
# What a TestMachine runs: a daemon of qublk whose directory is on the machine's own disk, and the
# scripts 1, 2, ... that the host puts into the directory that is named, one after the other; their output and
# exit codes go there, too. It ends when the daemon does.
#
# Usage: machine.sh DIRECTORY ADDRESS
. "$(dirname "$0")/scenarios/lib.sh"

orders=$1
export store daemon
# Read once now, in long pieces: page by page, in the middle of a handshake, takes far longer.
cat "$qublk" /usr/lib/x86_64-linux-gnu/lib{ssl,crypto}.so.3 >/dev/null
mkdir -p "$store"
mount /dev/vda "$store"
"$qublk" serve --data "$store/data" --listen "$2" --log text >"$orders/log" 2>&1 &
daemon=$!

PATH=$PATH:$(dirname "$qublk"):$root/artifacts/guest
# Sleep by reading a FIFO that is never written, which needs no extra process.
mkfifo /tmp/nobody
exec {nobody}<>/tmp/nobody
number=1
while kill -0 "$daemon" 2>/dev/null; do
    if [[ ! -e $orders/$number ]]; then
        read -r -t 0.05 -u "$nobody" || true
        continue
    fi
    code=0
    bash -euo pipefail "$orders/$number" >"$orders/$number.output" 2>&1 </dev/null || code=$?
    echo "$code" >"$orders/$number.part"
    mv "$orders/$number.part" "$orders/$number.code"
    number=$((number + 1))
done
wait "$daemon" || fail "the daemon ended with $?"
say 'the daemon has ended'
umount "$store"
say 'its disk is not mounted any more'
no_io_errors
