#!/usr/bin/env bash
# title: an image and a mirror, each served as a device and over NBD at once: the same bytes on every way
# disk: 2G
# timeout: 600
# kernels: newest
. "$(dirname "$0")/lib.sh"

make_store
socket=/tmp/disk.nbd
uri="nbd+unix:///disk?socket=$socket"
megabytes=$(pick 64 512)
size=$((megabytes << 20))

# all_same FILE...: device, NBD and the files have the same bytes.
all_same() {
    local file
    sync "$@"
    for file in "$@"; do
        dd if="$dev" bs=1M iflag=direct status=none | cmp -n "$size" - "$file" ||
            fail "$file and the device differ"
    done
    nbdcopy "$uri" - | cmp - "$1" || fail 'NBD and the device differ'
}

# both_at_once FILE...: fio verifies what it writes to the device while NBD clients read. They cannot write, because
# the device's page cache would not see that.
both_at_once() {
    local job
    fio --output=/tmp/fio.device --name=device --filename="$dev" --ioengine=libaio --direct=1 --iodepth=16 \
        --rw=randwrite --bsrange=4k-128k --blockalign=4k --norandommap --serialize_overlap=1 --verify=xxhash \
        --verify_backlog=64 --verify_fatal=1 --io_size="$(pick 8M 1G)" --verify_state_save=0 --randrepeat=0 \
        --randseed="$seed" &
    job=$!
    nbdcopy "$uri" null:
    wait "$job" || fail "fio on the device: $(cat /tmp/fio.device)"
    nbdinfo --is read-only "$uri" || fail 'the export beside a device is writable'
    expect_code 1 nbdsh -u "$uri" -c 'h.set_strict_mode(0)' -c 'h.pwrite(b"x" * 4096, 0)'
    all_same "$@"
}

# survives_a_kill FILE...: a filesystem on the device, its server killed and replaced, NBD where it was.
survives_a_kill() {
    make_fs ext4 "$dev"
    mkdir -p /mnt/fs
    mount "$dev" /mnt/fs
    dd if=/dev/urandom of=/mnt/fs/file bs=1M count=4 conv=fsync status=none
    tree_sums /mnt/fs >/tmp/want.sums
    kill -9 "$(field "$dev" pid)"
    within 20 expect_no_server
    "$qublk" local recover --background "$(number "$dev")" >/dev/null
    has_sums /mnt/fs /tmp/want.sums || fail 'files changed'
    [[ $("$qublk" local show "$dev") == *"$uri"* ]] || fail 'NBD is not where it was'
    umount /mnt/fs
    check_fs ext4 "$dev"
    all_same "$@"
}

expect_no_server() { [[ $(field "$dev" state) != live ]]; }

# A device can be removed while NBD clients are connected: they are disconnected, and the socket is removed.
goes_with_a_client() {
    nbdsh -u "$uri" -c 'import time' -c 'h.pread(512, 0)' -c 'print("connected", flush=True)' \
        -c 'time.sleep(60)' >/tmp/client 2>&1 &
    local client=$!
    within 20 grep -q connected /tmp/client
    detach "$dev"
    within 10 test ! -e "$socket"
    kill "$client"
    wait "$client" 2>/dev/null || true
}

image=$(new_image disk.img "${megabytes}M")
dev=$(attach "$image" --nbd "$socket" --nbd-name disk)
[[ $("$qublk" local show "$dev") == *"$uri"* ]] || fail 'show does not name the NBD address'

dd if=/dev/urandom of="$dev" bs=1M count=16 seek=32 oflag=direct status=none
all_same "$image"
both_at_once "$image"
say "image: $megabytes MiB, the same bytes on the device, over NBD and in the image"

size=$((size + (32 << 20)))
"$qublk" local resize "$dev" "$size" >/dev/null
[[ $(nbdinfo --size "$uri") == "$size" ]] || fail 'NBD does not see the growth'
all_same "$image"
survives_a_kill "$image"
say 'image: grown, its server killed and replaced'

# A server that cannot listen creates no device, and does not disturb the existing listener.
other=$(new_image other.img 16M)
expect_code 6 "$qublk" local attach "$other" --nbd "$socket"
says "$socket is in use"
expect_code 5 "$qublk" local attach "$other" --nbd /tmp/missing/nbd
expect_code 5 "$qublk" local attach "$other" --nbd /tmp/o --tls-cert /none --tls-key /none --tls-ca /none
[[ $(find /dev -name 'ublkb*' | wc -l) == 1 ]] || fail 'a device was left behind'
nbdinfo --size "$uri" >/dev/null
goes_with_a_client
say 'image: addresses that cannot be had, and a detach with a client'

size=$((megabytes << 20))
replicas=()
for n in 1 2 3; do
    replicas+=("$store/replica$n.img")
    "$qublk" replica format "$store/replica$n.img" --size "${megabytes}M" --replica "$n" \
        --cluster 00000000000000000000000000000c03 --volume 00000000000000000000000000000703 >/dev/null
done
dev=$("$qublk" local mirror --background "${replicas[@]}" --nbd "$socket" --nbd-name disk | awk '{print $1}')
both_at_once "${replicas[@]}"
survives_a_kill "${replicas[@]}"
goes_with_a_client
say "mirror: the same, and in each of its images"
no_io_errors
