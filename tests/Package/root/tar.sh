# shellcheck shell=bash
# The tar archive's script installs, upgrades and uninstalls, also with another prefix.
# shellcheck source=tests/Package/nodes.sh
. /tests/nodes.sh

for age in old new; do
    mkdir "/tmp/$age"
    tar --extract --strip-components=1 --directory="/tmp/$age" --file /packages/"$age"/*.tar.gz
done

says 4 'needs root' setpriv --reuid=65534 /tmp/new/install
says 2 'absolute path' /tmp/new/install --prefix opt
says 2 'unknown option' /tmp/new/install --remove
says 5 'installed nothing' /tmp/new/install --uninstall
same '' "$(leftovers)"

# A full disk leaves no half of a file, and what was installed until then can be removed.
mount -t tmpfs -o size=1M tmpfs /opt
says 1 'No space left' /tmp/new/install --prefix /opt/qublk
same '' "$(find /opt/qublk/bin -type f)"
/tmp/new/install --prefix /opt/qublk --uninstall
umount /opt

(umask 077 && /tmp/new/install --prefix /opt/qublk/)
grep -qx 'ExecStart=/opt/qublk/bin/qublk serve' /usr/local/lib/systemd/system/qublk.service
[[ -x $(grep -oP 'PROGRAM=="\K\S+' /usr/local/lib/udev/rules.d/59-qublk-guests.rules) ]]
same '' "$(systemd-analyze verify --man=no qublk.service qublk-drill.service 2>&1)"
setpriv --reuid=65534 /opt/qublk/bin/qublk --version
/opt/qublk/share/qublk/install --uninstall
same /etc/qublk "$(leftovers)"

record_systemctl
/tmp/new/install
echo '{ "later": "off" }' >/etc/qublk/qublk.json
says 1 'qublk.json: later' /tmp/old/install
echo '{ "window": "16M" }' | tee /tmp/settings >/etc/qublk/qublk.json
# The pages of commands that the other version lacks go away.
rm /tmp/old/usr/share/man/man8/qublk-top.8.gz
/tmp/old/install
absent /usr/local/share/man/man8/qublk-top.8.gz
: >/tmp/asked
/tmp/new/install
same try-restart "$(asked qublk.service)"
cmp /tmp/settings /etc/qublk/qublk.json
main_job

start_node 1
eventually on 1 login create reader
eventually has_newest_level
says 1 'Nothing was changed' /tmp/old/install
cmp "/proc/${daemons[1]}/exe" /usr/local/bin/qublk

on 1 volume move db n1
says 6 'qublk volume detach db' /tmp/new/install --uninstall
on 1 volume detach db
systemctl enable qublk
/tmp/new/install --uninstall
same /etc/qublk "$(leftovers)"
[[ -s /var/lib/qublk/node.pem ]]

dpkg --install --force-confold /packages/new/*.deb
says 6 'a package has installed qublk' /tmp/new/install
