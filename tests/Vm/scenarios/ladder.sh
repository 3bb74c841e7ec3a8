#!/usr/bin/env bash
# title: the whole way on one device: filesystem, verify, kill and take-over, discard, detach
# disk: 1G
# memory: 1G
# timeout: 900
# kernels: newest 7.2 6.18 6.17 6.16 6.12
. "$(dirname "$0")/lib.sh"

say "kernel $(uname -r)"
"$qublk" doctor
make_store
image=$(new_image data.img 256M)
dev=$(attach "$image")
make_fs ext4 "$dev"
mkdir -p /mnt/fs
mount "$dev" /mnt/fs
cp -r /usr/include/linux /mnt/fs/tree
verify_fio --name=file --directory=/mnt/fs --ioengine=libaio --direct=1 --iodepth=16 --rw=randwrite \
    --bsrange=4k-128k --size=32M
tree_sums /mnt/fs/tree >/tmp/want.sums

allow_hung_tasks
kill -9 "$(server_of "$dev")"
cp -r /usr/include/linux /mnt/fs/more &
writer=$!
"$qublk" local recover --background
wait "$writer"
forbid_hung_tasks
has_sums /mnt/fs/tree /tmp/want.sums || fail 'content differs after the take-over'
has_sums /mnt/fs/more /tmp/want.sums || fail 'what was written meanwhile differs'
fstrim /mnt/fs
umount /mnt/fs
check_fs ext4 "$dev"

report=$("$qublk" local show "$dev" --json)
path=$(member dataPath <<<"$report")
copied=$(member readsThroughMemory <<<"$report")
case $path in
    auto-buffers) [[ $copied == 0 ]] || fail "$copied reads were copied" ;;
    user-copy) [[ $(member readsIntoRequest <<<"$report") == 0 ]] || fail 'zero copy on a kernel without it' ;;
    *) fail "data path $path" ;;
esac
if [[ $path == user-copy ]]; then
    expect_code 3 "$qublk" local resize "$dev" 512M
    says '6.16'
fi
blkdiscard -z "$dev"
cmp -n $((64 << 20)) "$dev" /dev/zero || fail 'not zero'
detach "$dev"
no_io_errors
say "data path $path: ok"
