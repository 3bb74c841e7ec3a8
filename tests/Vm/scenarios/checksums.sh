#!/usr/bin/env bash
# title: a mirror's images rot while it is in use and while it is not; nobody reads that, and it is repaired
# disk: 1G 1G 1G
# timeout: 600
# full-timeout: 1200
# kernels: newest 6.12
. "$(dirname "$0")/lib.sh"

step=$(pick 2 1)
cluster=00000000000000000000000000000c02 volume=00000000000000000000000000000702
disks=(/dev/vda /dev/vdb /dev/vdc)
images=(/mnt/d0/data.img /mnt/d1/data.img /mnt/d2/data.img)

serve() { dev=$("$qublk" local mirror --background "$@" "${images[@]}" | awk '{print $1}'); }
are_in_sync() { [[ $("$qublk" local show "$dev" | grep -c '^replica .*: in sync$') == 3 ]]; }
is_scrubbed() { "$qublk" local show "$dev" | grep -q "^scrub .*$1"; }

# rot PLACE OFFSET: silently corrupts three bytes of an image.
rot() {
    printf 'rot' | dd of="${images[$1]}" bs=1 seek="$2" conv=notrunc status=none
    sync "${images[$1]}"
}

say 'three replicas with default settings'
for place in 0 1 2; do
    make_fs ext4 "${disks[$place]}"
    mkdir -p "/mnt/d$place"
    mount "${disks[$place]}" "/mnt/d$place"
    "$qublk" replica format "${images[$place]}" --size 64M --cluster "$cluster" --volume "$volume" \
        --replica $((place + 1)) >/dev/null
    [[ $(stat -c %s "${images[$place]}.qsums") == $((17 * 4096)) ]] || fail 'length of the checksums'
done
expect_code 0 "$qublk" replica check --checksums "${images[0]}"
says '16384 blocks sound, 0 unknown, 0 in doubt, 0 damaged'

say 'one that verifies every read does not fit the others'
"$qublk" replica format "${images[2]}" --replacement --overwrite --checksums >/dev/null
"$qublk" replica format "${images[2]}" --replacement --overwrite >/dev/null
"$qublk" replica inspect "${images[2]}" | grep -q '^block .*checksums' || fail 'the choice was not kept'
expect_code 7 "$qublk" local mirror "${images[@]}"
says 'verifies every read'
"$qublk" replica format "${images[2]}" --replacement --overwrite --checksums false >/dev/null

say 'written and read back'
serve --scrub-every 0
within 20 are_in_sync
expect_code 6 "$qublk" replica check --checksums "${images[0]}"
verify_fio --name=verify --filename="$dev" --ioengine=libaio --direct=1 --iodepth=16 --rw=randwrite \
    --bsrange=512-64k --size=64M --io_size="$(pick 48M 512M)"
make_fs ext4 "$dev"
mkdir -p /mnt/fs
mount "$dev" /mnt/fs
head -c 24M /dev/urandom >/mnt/fs/random
cp -r /usr/include/linux /mnt/fs/linux
sync
tree_sums /mnt/fs >/tmp/want.sums
umount /mnt/fs
md5sum <"$dev" >/tmp/device.sum

say 'the first read of a block is verified, and the second is zero-copy'
if [[ $("$qublk" local show "$dev" --json | member dataPath) == *-buffers ]]; then
    dd if="$dev" bs=4k skip=9000 count=1 iflag=direct status=none of=/tmp/block
    dd if=/tmp/block of="$dev" bs=4k seek=9000 oflag=direct status=none
    for counter in readsThroughMemory readsIntoRequest; do
        before=$(field "$dev" "$counter")
        dd if="$dev" bs=4k skip=9000 count=1 iflag=direct status=none | cmp - /tmp/block
        (($(field "$dev" "$counter") > before)) || fail "$counter has not risen"
    done
fi

# A block that was verified within the last hour is not verified again, until the replica is opened anew.
detach "$dev"
serve --scrub-every 0
within 20 are_in_sync

# Wherever the local replica is hit, the host reads what it wrote.
say 'the local replica rots while it is in use'
for ((mib = 1; mib < 64; mib += step)); do rot 0 $((mib * 1048576 + 5000)); done
echo 3 >/proc/sys/vm/drop_caches
md5sum <"$dev" | cmp - /tmp/device.sum || fail 'the device shows rotten bytes'
mount -o ro "$dev" /mnt/fs
tree_sums /mnt/fs | cmp - /tmp/want.sums || fail 'a file has changed'
umount /mnt/fs
check_fs ext4 "$dev"
detach "$dev"
no_io_errors

say 'and another one while nobody looks'
for ((mib = 1; mib < 64; mib += 2 * step)); do rot 1 $((mib * 1048576 + 300000)); done
expect_code 7 "$qublk" replica check --checksums "${images[1]}"
says 'damaged: 4096 bytes at '
expect_code 7 "$qublk" replica check --checksums --json "${images[1]}"
says '"verdict": "Damaged"'

say 'what a scrub leaves'
serve --scrub-every 0.001
within 60 is_scrubbed ' 64 regions compared, 0 skipped, 0 blocks repaired, 0 unrepaired$'
"$qublk" local show "$dev" | grep '^damage' && fail 'something is still damaged'
[[ $(field "$dev" errors) == 0 ]] || fail "the device counted errors: $(field "$dev" errors)"
md5sum <"$dev" | cmp - /tmp/device.sum || fail 'the device shows rotten bytes'
detach "$dev"
for place in 0 1 2; do
    expect_code 0 "$qublk" replica check --checksums "${images[$place]}"
    md5sum <"${images[$place]}" | cmp - /tmp/device.sum || fail "image $place is not the volume"
done
say 'three images, byte for byte the same, and all of them sound'

say 'checksums that are not of this replica'
cp "${images[0]}.qsums" /tmp/kept.qsums
rm "${images[0]}.qsums"
expect_code 7 "$qublk" replica check --checksums "${images[0]}"
says 'does not exist'
cp "${images[1]}.qsums" "${images[0]}.qsums"
expect_code 7 "$qublk" replica check --checksums "${images[0]}"
says 'belongs to another replica'
cp /tmp/kept.qsums "${images[0]}.qsums"
expect_code 0 "$qublk" replica check --checksums "${images[0]}"
