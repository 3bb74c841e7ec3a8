#!/usr/bin/env bash
# What NbdDiskTests runs in a machine whose disk is an export of the host: a filesystem under load, and the
# disk's checksum in the end. A file in the directory that is named says that the export has met that signal.
. "$(dirname "$0")/scenarios/lib.sh"

dev=/dev/vda
make_fs ext4 "$dev"
mkdir -p /mnt/fs
mount "$dev" /mnt/fs
head -c 20M /dev/urandom >/mnt/fs/kept
sync
sha256sum /mnt/fs/kept >/tmp/kept.sum

load_begin /mnt/fs 0
for signal in KILL INT; do
    load_goes_on "before $signal"
    within 120 test -e "$1/$signal"
done
load_goes_on 'at the end'
load_end
echo 3 >/proc/sys/vm/drop_caches
sha256sum --check --status /tmp/kept.sum || fail 'content changed'
umount /mnt/fs
check_fs ext4 "$dev"
no_io_errors
blockdev --flushbufs "$dev"
echo "sha256 $(sha256sum <"$dev")"
