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
eventually grep -q '"level"' /var/lib/qublk/node.json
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
