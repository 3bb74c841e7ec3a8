#!/usr/bin/env bash
# title: a take-over that the kernel would refuse, from another PID namespace, does not touch the busy device
# kernels: 6.17
# memory: 1G
# timeout: 900
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"

mkdir -p "$store"
mount -t tmpfs none "$store"
allow_hung_tasks

read_block() { dd if="$dev" bs=4k count=1 iflag=direct status=none; }

# Fetches that are taken back leave freed commands, which only a new request meets.
read_when_opened() {
    python3 - "/dev/ublkc$(number "$dev")" "$dev" <<'END'
import ctypes, mmap, os, sys, threading, time
IN_OPEN = 0x20
libc = ctypes.CDLL(None)
events = libc.inotify_init()
assert libc.inotify_add_watch(events, sys.argv[1].encode(), IN_OPEN) >= 0
disk = os.open(sys.argv[2], os.O_RDONLY | os.O_DIRECT)
open('/tmp/watching', 'w').close()
os.read(events, 4096)
open('/tmp/opened', 'w').close()
for _ in range(120):
    threading.Thread(target=os.preadv, args=(disk, [mmap.mmap(-1, 4096)], 0)).start()
    time.sleep(0.02)
END
}

image=$(new_image data.img 8M)
head -c 4k /dev/urandom >/tmp/block
dev=/dev/ublkb9
"$qublk" local attach "$image" --id 9 &
within 300 test -e /run/qublk/local/9.json
dd if=/tmp/block of="$dev" bs=4k oflag=direct status=none
read_when_opened &
reader=$!
within 60 test -e /tmp/watching
kill -KILL "$(server_of "$dev")"
read_block >/tmp/waited &
waiting=$!

say 'a server in another PID namespace is refused before it opens the device'
expect_code 3 unshare --pid --fork --kill-child --mount-proc "$qublk" local recover "$dev"
says 'PID namespace'
[[ ! -e /tmp/opened ]] || fail 'the refused server has opened the device'
[[ $(echo /dev/ublkc*) == "/dev/ublkc$(number "$dev")" ]] || fail "a device was left behind: $(echo /dev/ublkc*)"

say "a server in the host's namespace answers the requests that have waited"
"$qublk" local recover "$dev" &
server=$!
wait "$waiting"
wait "$reader"
cmp /tmp/waited /tmp/block
detach "$dev"
wait "$server"
no_io_errors
