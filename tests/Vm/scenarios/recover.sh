#!/usr/bin/env bash
# title: kill -9 of the server under a mounted filesystem under load, take-over, again and again
# disk: 2G
# timeout: 400
# full-timeout: 900
# kernels: newest 7.2 6.18 6.16 6.12
. "$(dirname "$0")/lib.sh"

rounds=$(pick 5 20)
make_store
image=$(new_image data.img 512M)
dev=$(attach "$image")
make_fs ext4 "$dev"
mkdir -p /mnt/fs
mount "$dev" /mnt/fs

load_begin /mnt/fs 0

for ((round = 1; round <= rounds; round++)); do
    before=$(field "$dev" writes)
    # Wait until this server has really served, so that requests are in flight at the kill.
    for ((i = 0; i < 500; i++)); do
        now=$(field "$dev" writes)
        ((now > before + 50 || (now < before && now > 50))) && break
    done
    pid=$(field "$dev" pid)
    kill -9 "$pid"
    "$qublk" local recover "$dev" --background >/dev/null
    load_is_well "round $round"
done
say "$rounds kills and take-overs"

load_end
umount /mnt/fs
check_fs ext4 "$dev"
mount "$dev" /mnt/fs
load_check /mnt/fs
umount /mnt/fs
detach "$dev"
no_io_errors
