# shellcheck shell=bash
# The RPM installs, upgrades and is erased. This system's libraries are not in rpm's database.
# shellcheck source=tests/Package/nodes.sh
. /tests/nodes.sh

rpm() { command rpm --dbpath /var/lib/rpm "$@"; }

record_systemctl
says 1 'libssl.so.3()(64bit) is needed' rpm --install /packages/new/*.rpm
says 0 'systemctl enable --now qublk' rpm --install --nodeps /packages/old/*.rpm
same '' "$(asked qublk.service)"
echo '{ "window": "16M" }' | tee /tmp/settings >/etc/qublk/qublk.json

rpm --upgrade --nodeps /packages/new/*.rpm
same try-restart "$(asked qublk.service)"
cmp /tmp/settings /etc/qublk/qublk.json
rpm --verify --nodeps --noconfig qublk
main_job

start_node 1
eventually on 1 login create reader
eventually has_newest_level
says 1 'Nothing was changed' rpm --upgrade --oldpackage --nodeps /packages/old/*.rpm
cmp "/proc/${daemons[1]}/exe" /usr/bin/qublk

on 1 volume move db n1
says 1 'qublk volume detach db' rpm --erase qublk
same '' "$(asked qublk.service)"
check_volume 1
on 1 volume detach db
systemctl enable qublk qublk-mirror@one
rpm --erase qublk
same stop "$(asked qublk.service)"
cmp /tmp/settings /etc/qublk/qublk.json.rpmsave
same /etc/qublk "$(leftovers)"
[[ -s /var/lib/qublk/node.pem ]]

# A new installation continues with the saved files, and its checks read them.
stop_node 1
mv /var/lib/qublk /srv/node1
echo '{ "data": "/srv/node1" }' | tee /tmp/settings >/etc/qublk/qublk.json.rpmsave
install /bin/true /etc/qublk/volume-hook.rpmsave
says 1 'the node in /srv/node1 needs level' rpm --install --nodeps /packages/old/*.rpm
says 0 'is restored' rpm --install --nodeps /packages/new/*.rpm
cmp /tmp/settings /etc/qublk/qublk.json
cmp /bin/true /etc/qublk/volume-hook
same 'qublk.json volume-hook' "$(cd /etc/qublk && echo *)"
start_node 1
eventually on 1 volume attach db --nbd
check_volume 1

# Settings that were written after the removal count instead.
on 1 volume detach db
rpm --erase qublk
echo '{ "later": "off" }' >/etc/qublk/qublk.json
says 1 'qublk.json: later' rpm --install --nodeps /packages/old/*.rpm
echo '{ "web": "off" }' | tee /tmp/settings >/etc/qublk/qublk.json
rpm --install --nodeps /packages/new/*.rpm
cmp /tmp/settings /etc/qublk/qublk.json
