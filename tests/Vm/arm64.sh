#!/bin/busybox sh
# shellcheck shell=dash
# The first process of the machine of eng/arm64: an image past the page cache, then a volume of three nodes
# whose host is killed.
set -eu
/bin/busybox --install -s /bin
trap 'poweroff -f' EXIT
mkdir -p /proc /sys /dev /run /tmp
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs dev /dev
mount -t tmpfs tmp /tmp
insmod /ublk_drv.ko
ip link set lo up
cd /tmp

node() {
    local i="$1"
    shift
    QUBLK_RUN_DIR=/run/$i qublk "$@"
}
member() { sed -n "s/^ *\"$1\": \"\([^\"]*\)\".*/\1/p"; }
write() { dd if=data of="$1" bs=64k oflag=direct conv=notrunc,fsync status=none; }
compare() { dd if="$1" bs=64k count=64 iflag=direct status=none | cmp - data; }

uname -mr
qublk doctor
head -c 4m /dev/urandom >data

truncate -s 4M image
qublk local attach image --direct on --background --id 0
write /dev/ublkb0
compare /dev/ublkb0
blkdiscard /dev/ublkb0
qublk local detach 0
head -c 4m /dev/zero | cmp - image

for i in 3 2 1; do
    QUBLK_RUN_DIR=/run/$i qublk serve --volatile on --data "/tmp/$i" --listen "127.0.0.$i" >"$i.log" 2>&1 &
    until node "$i" status >/dev/null 2>&1; do sleep 1; done
done
host=$!
node 1 node init --address 127.0.0.1 --name n1
token=$(node 1 token create --uses 2 --json | member token)
for i in 2 3; do node "$i" node join "$token" --address "127.0.0.$i" --name "n$i"; done
node 1 volume create db --size 16M --checksums
write "$(node 1 volume attach db --ublk --json | member device)"
kill -9 "$host"
compare "$(node 2 volume attach db --ublk --takeover --yes --json | member device)"
echo 'arm64: passed'
