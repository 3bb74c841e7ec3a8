#!/usr/bin/env bash
# title: guests on ublk devices migrate between two QEMUs; the Proxmox VE plugin; with full counts, libvirt
# disk: 2G
# slow-clock: 3
# memory: 2G
# timeout: 900
# full-timeout: 2400
# kernels: newest
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

scripts=$root/tests/Cluster/Hypervisors
modprobe veth 2>/dev/null || true
make_store ext4
nodes=3
cluster=$store/cluster
mkdir "$cluster" "$store"/{bin,qemu,libvirt}
ln -s "$qublk" "$store/bin/qublk"
PATH=$store/bin:$PATH
cluster_begin
places=()
for i in 1 2 3; do places+=("$cluster/$i,$(cluster_namespace "$i")"); done

migrate_with() {
    say "$1"
    /usr/bin/python3 -B "$scripts/$1_migration.py" ublk "$store/$1" "${places[@]}"
    node 1 volume delete guest-disk --yes
}

migrate_with qemu
no_io_errors

say 'the Proxmox VE plugin'
perl -T "$scripts/proxmox.t" ublk "$cluster"/{1,2,3}/run "$(cluster_pid 2)" snapshots guests

# In an emulated machine, libvirtd takes minutes.
if [[ $full == 1 ]]; then
    cluster_start 2
    migrate_with libvirt
fi
cluster_end
