#!/usr/bin/env bash
# title: 'local export' and the kernel's NBD client: 512 and 4096 byte blocks, servers that end under load
# disk: 2G
# timeout: 900
# full-timeout: 3600
# modules: nbd
# kernels: newest 6.12
. "$(dirname "$0")/lib.sh"

rounds=$(pick 1 10)
amount=$(pick 4M 1G)
dev=/dev/nbd0
socket=/tmp/nbd.sock
netlink=$(dirname "$0")/nbd-netlink.py
make_store
image=$(new_image data.img 256M)

# serve ADDRESS [OPTION...]: exports the image in the background.
serve() {
    local address=$1
    shift
    rm -f /tmp/export.log
    # A shell's background job ignores Ctrl-C unless told otherwise.
    env --default-signal=INT "$qublk" local export "$image" --nbd "$address" "$@" >/tmp/export.log 2>&1 &
    server=$!
    within 20 grep -q ' serves ' /tmp/export.log
}

# Ctrl-C, as a user would.
stop() {
    kill -INT "$server"
    wait "$server" || fail "the server ended with $?: $(cat /tmp/export.log)"
}

queue() { cat "/sys/block/${dev#/dev/}/queue/$1"; }
is_connected() { nbd-client -c "$dev" && (($(blockdev --getsize64 "$dev") > 0)); }
disconnect() { nbd-client -d "$dev" && within 10 is_unused; }
is_unused() { (($(cat "/sys/block/${dev#/dev/}/size") == 0)); }

# Flushes that the store's disk has done.
flushes() { awk '{print $16}' /sys/block/vda/stat; }
used() { du --block-size=1M "$image" | cut -f 1; }

# The same bytes through the kernel's client and in the image.
same_bytes() {
    blockdev --flushbufs "$dev"
    cmp "$dev" "$image" || fail 'the image is not what the device shows'
}

# use BLOCK: exercises every operation of a healthy device.
use() {
    local before
    within 10 is_connected
    [[ $(queue logical_block_size) == "$1" ]] || fail "blocks of $(queue logical_block_size) bytes"
    [[ $(queue write_cache) == 'write back' && $(queue fua) == 1 ]] || fail 'flush and FUA are not used'
    for option in conv=fsync oflag=dsync; do
        before=$(flushes)
        dd if=/dev/urandom of="$dev" bs=4k count=1 "$option" status=none
        (($(flushes) > before)) || fail "$option does not reach the disk"
    done
    make_fs ext4 "$dev"
    mkdir -p /mnt/fs
    mount "$dev" /mnt/fs
    for depth in 1 8 32; do
        verify_fio --name="d$depth" --directory=/mnt/fs --ioengine=libaio --direct=1 \
            --iodepth="$depth" --rw=randwrite --bsrange=4k-1M --blockalign=4k --norandommap \
            --serialize_overlap=1 --verify_backlog=64 \
            --size=64M --io_size="$amount"
        rm "/mnt/fs/d$depth".*
    done
    head -c 32M /dev/urandom >/mnt/fs/file
    sync
    before=$(used)
    rm /mnt/fs/file
    sync
    fstrim /mnt/fs
    ((before - $(used) >= 28)) || fail "of $before MiB in use $(used) are left after a discard of 32"
    umount /mnt/fs
    check_fs ext4 "$dev"
    same_bytes
}

say 'blocks of 512 bytes, a unix socket'
serve "$socket" --block-size 512
nbd-client -unix "$socket" "$dev" -block-size 512
use 512
disconnect
stop

say 'blocks of 4096 bytes, a unix socket, four connections'
serve "$socket" --block-size 4096
nbd-client -unix "$socket" "$dev" -block-size 4096 -connections 4
use 4096
disconnect
stop

say 'over TCP'
serve 127.0.0.1:10809 --insecure --block-size 512
nbd-client 127.0.0.1 10809 "$dev" -block-size 512 -connections 2
use 512
disconnect
stop

sectors_written() { awk '{print $7}' "/sys/block/${dev#/dev/}/stat"; }
has_written() { (($(sectors_written) > $1)); }

# goes_on CONNECTIONS WHAT: a new server, and new connections to it; the load goes on.
goes_on() {
    serve "$socket"
    "$netlink" reconnect "$socket" 0 "$1"
    within 60 has_written $(($(sectors_written) + 4096))
    load_is_well "$2"
}

for connections in 1 4; do
    say "servers that end under load, connections: $connections"
    serve "$socket"
    "$netlink" connect "$socket" 0 "$connections"
    within 10 is_connected
    make_fs ext4 "$dev"
    mount "$dev" /mnt/fs
    head -c 8M /dev/urandom >/mnt/fs/kept
    sync
    sha256sum /mnt/fs/kept >/tmp/kept.sum
    load_begin /mnt/fs 200
    for ((round = 1; round <= rounds; round++)); do
        within 60 has_written $(($(sectors_written) + 4096))
        kill -9 "$server"
        within 20 is_gone "$server"
        goes_on "$connections" killed
        within 60 has_written $(($(sectors_written) + 4096))
        stop
        goes_on "$connections" 'after Ctrl-C'
    done
    load_end
    echo 3 >/proc/sys/vm/drop_caches
    sha256sum --check --status /tmp/kept.sum || fail 'content changed'
    umount /mnt/fs
    check_fs ext4 "$dev"
    same_bytes
    disconnect
    stop
done

say 'an image that grows: seen with the next connection'
serve "$socket"
nbd-client -unix "$socket" "$dev"
within 10 is_connected
truncate -s 320M "$image"
[[ $(blockdev --getsize64 "$dev") == $((256 << 20)) ]] || fail 'the size changed under the client'
disconnect
nbd-client -unix "$socket" "$dev"
within 10 is_connected
[[ $(blockdev --getsize64 "$dev") == $((320 << 20)) ]] || fail 'the size is the old one'
e2fsck -fp "$dev" >/dev/null
resize2fs "$dev" >/dev/null 2>&1
mount "$dev" /mnt/fs
sha256sum --check --status /tmp/kept.sum || fail 'content changed'
(($(df --output=size -B1 /mnt/fs | tail -n 1) > 280 << 20)) || fail 'the filesystem has not grown'
umount /mnt/fs
check_fs ext4 "$dev"
same_bytes
disconnect
stop
no_io_errors

say 'a file of nbdfuse'
serve "$socket"
mkdir -p /tmp/fuse
nbdfuse /tmp/fuse/disk "nbd+unix:///?socket=$socket" &
fuse=$!
within 20 test -f /tmp/fuse/disk
[[ $(stat -c %s /tmp/fuse/disk) == $((320 << 20)) ]] || fail 'length of the file'
cmp /tmp/fuse/disk "$image" || fail 'the file is not the image'
dd if=/dev/urandom of=/tmp/fuse/disk bs=1M count=8 seek=300 conv=notrunc,fsync status=none
cmp /tmp/fuse/disk "$image" || fail 'the image is not the file'
umount /tmp/fuse
wait "$fuse" || fail "nbdfuse ended with $?"
stop

say 'blocks of 4096 bytes for a client that was told nothing of them'
serve "$socket" --block-size 4096
nbd-client -unix "$socket" "$dev"
within 10 is_connected
cp --sparse=always "$image" "$image.before"
dd if=/dev/urandom of="$image.before" bs=512 seek=1 count=1 conv=notrunc status=none
dd if="$image.before" of="$dev" bs=512 skip=1 seek=1 count=1 oflag=direct status=none
dd if="$dev" of=/dev/null bs=4k count=16 iflag=direct status=none
disconnect
stop
cmp "$image" "$image.before" || fail 'the write did not change exactly its sector'
