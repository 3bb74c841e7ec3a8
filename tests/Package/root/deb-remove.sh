# shellcheck shell=bash
# Removal and purge of the Debian package never take a device in use, or data without a yes.
# shellcheck source=tests/Package/nodes.sh
. /tests/nodes.sh

# purge_answering TEXT: as on a terminal.
purge_answering() { DEBIAN_FRONTEND=teletype dpkg --purge qublk <<<"$1"; }

record_systemctl
dpkg --install /packages/new/*.deb
same restart "$(asked qublk.service)"
form_cluster
write_volume

says 1 'qublk volume detach db' dpkg --remove qublk
says 1 'qublk volume detach db' dpkg --purge qublk
same '' "$(asked qublk.service)"
check_volume 1

on 1 volume detach db
systemctl disable qublk
systemctl enable qublk-drill
echo '{ "window": "16M" }' | tee /tmp/settings >/etc/qublk/qublk.json
says 0 'data stays in /var/lib/qublk' dpkg --remove qublk
same stop "$(asked qublk.service)"
for node in 1 2 3; do stop_node "$node"; done
absent /usr/bin/qublk

# A new installation finds the node, its settings, and the operator's choice of units.
dpkg --install /packages/new/*.deb
grep -qx 'restart qublk-drill.service' /tmp/asked
same '' "$(asked qublk.service)"
says 1 disabled systemctl is-enabled qublk
cmp /tmp/settings /etc/qublk/qublk.json
for node in 1 2 3; do start_node "$node"; done
eventually on 1 volume attach db --nbd
check_volume 1

# The device of a single image counts too. This kernel may have no ublk, so only its traces are made.
on 1 volume detach db
mkdir /run/qublk/local
touch /run/qublk/local/7.json
mknod /dev/ublkb7 b 0 0
says 0 'the former version serves /dev/ublkb7' dpkg --install /packages/new/*.deb
says 1 'qublk local detach /dev/ublkb7' dpkg --remove qublk
rm /dev/ublkb7
on 1 volume attach db --nbd

# The operator can overrule the refusal, once.
for node in 1 2 3; do stop_node "$node"; done
says 1 remove-anyway dpkg --remove qublk
touch /run/qublk/remove-anyway
says 0 'warning: I/O waits' dpkg --remove qublk
absent /run/qublk/remove-anyway
rm -r /run/qublk

checksums() { find /var/lib/qublk -type f -exec md5sum {} + | sort; }
before=$(checksums)
[[ $before == *replicas/* ]]
says 0 'was kept' dpkg --purge qublk
same '' "$(leftovers)"
for answer in no ''; do
    dpkg --install /packages/new/*.deb
    says 0 "Delete this node's replicas" purge_answering "$answer"
done
same "$before" "$(checksums)"

dpkg --install /packages/new/*.deb
purge_answering yes
absent /var/lib/qublk

# That yes does not hold for the next installation. A preseeded one does, but not for another filesystem.
mkdir -p /var/lib/qublk/replicas
mount -t tmpfs tmpfs /var/lib/qublk/replicas
touch /var/lib/qublk/{node.pem,replicas/image}
dpkg --install /packages/new/*.deb
says 0 'was kept' dpkg --purge qublk
dpkg --install /packages/new/*.deb
debconf-set-selections <<<'qublk qublk/purge-data boolean true'
says 0 'other filesystems' dpkg --purge qublk
same /var/lib/qublk/replicas/image "$(find /var/lib/qublk -type f)"

# Nor does it hold for a bind mount, which has the device number of the directory around it.
umount /var/lib/qublk/replicas
mount -t tmpfs tmpfs /srv
mkdir -p /srv/{data/{'a b/bound',gone},other/empty}
touch /srv/{data/{.hidden,gone/file},other/image}
mount --bind /srv/data /var/lib/qublk
mount --bind /srv/other '/var/lib/qublk/a b/bound'
dpkg --install /packages/new/*.deb
debconf-set-selections <<<'qublk qublk/purge-data boolean true'
says 0 'was kept' dpkg --purge qublk
same 'empty image' "$(cd /srv/other && echo *)"
same 'a b' "$(ls -A /var/lib/qublk)"
