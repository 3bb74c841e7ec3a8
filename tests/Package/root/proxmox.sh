# shellcheck shell=bash
# The package of the Proxmox VE plugin orders the daemon before the guests, and tells systemd so.
# shellcheck source=tests/Package/nodes.sh
. /tests/nodes.sh

dpkg --install /packages/new/*.deb
record_systemctl
dpkg --install --force-depends /packages/proxmox/*.deb
same daemon-reload "$(</tmp/asked)"

order=$(SYSTEMD_LOG_LEVEL=debug systemd-analyze verify --man=no qublk.service 2>&1)
for unit in pve-storage.target pve-guests.service pve-ha-lrm.service; do
    [[ $order == *"Before: $unit "* ]] || fail "qublk.service is not ordered before $unit"
done

: >/tmp/asked
dpkg --remove qublk-proxmox
same daemon-reload "$(</tmp/asked)"
