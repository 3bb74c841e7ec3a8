#!/usr/bin/env bash
# libvirt-host.sh NAME DIRECTORY WORK: runs the libvirtd of one host, with the hook of deploy/libvirt.
# Start it in new mount, UTS and PID namespaces: it changes nothing outside DIRECTORY and WORK, and its guests
# end with it. DIRECTORY is that of the host's node; WORK holds the file "hosts", and the guest's log.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
name=$1 directory=$2 work=$3
own=$directory/libvirt

hostname "$name"
mkdir -p "$own"/{etc,run/qublk,log,drivers} "$directory/lib" "$work/cache"
mount -t tmpfs tmpfs "$own/etc"
mkdir "$own"/etc/{upper,work}
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$own/etc/upper,workdir=$own/etc/work" /etc
mount --bind "$directory/run" "$own/run/qublk"
mount --rbind "$own/run" /run
mount --bind "$directory/lib" /var/lib
mount --bind "$own/log" /var/log
mount -t tmpfs tmpfs /sys/fs/cgroup
chmod 755 /run/qublk # As qublk.service creates it.

# QEMU runs without privileges, as Debian's libvirt-daemon-system arranges.
getent group libvirt-qemu >/dev/null || echo 'libvirt-qemu:x:64055:' >>/etc/group
getent passwd libvirt-qemu >/dev/null || echo 'libvirt-qemu:x:64055:64055::/:/bin/false' >>/etc/passwd
cp --remove-destination "$work/hosts" /etc/hosts
rm -rf /etc/libvirt
install -D "$root/deploy/libvirt/qublk" /etc/libvirt/hooks/qemu.d/qublk
cat >/etc/libvirt/libvirtd.conf <<END
host_uuid = "$(cat /proc/sys/kernel/random/uuid)"
auth_unix_ro = "none"
auth_unix_rw = "none"
END
cat >/etc/libvirt/qemu.conf <<END
user = "libvirt-qemu"
group = "libvirt-qemu"
security_driver = "none"
cgroup_controllers = [ ]
stdio_handler = "file"
remember_owner = 0
END

# libvirtd examines every emulator at length: let it find one, and let the hosts share what it learns.
for emulator in /usr/bin/qemu-system-*; do
    [[ $emulator == *-x86_64 || -L $emulator ]] || mount --bind /dev/null "$emulator"
done
mount --bind "$work/cache" /var/cache
ln -s /usr/lib/*/libvirt/connection-driver/libvirt_driver_qemu.so "$own/drivers"
LIBVIRT_DRIVER_DIR=$own/drivers exec libvirtd
