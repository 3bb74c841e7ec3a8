#!/usr/bin/env bash
# title: guests on ublk devices migrate between two QEMUs and two libvirt daemons; the Proxmox VE plugin
# disk: 2G
# memory: 2G
# timeout: 900
# long-kernels: newest
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

scripts=$root/tests/Cluster/Hypervisors
modprobe veth 2>/dev/null || true
make_store
nodes=3
cluster=$store/cluster
mkdir "$cluster" "$store"/{bin,qemu,libvirt}
ln -s "$qublk" "$store/bin/qublk"
PATH=$store/bin:$PATH
cluster_begin
places=()
for i in 1 2 3; do places+=("$cluster/$i,$(cluster_namespace "$i")"); done

for hypervisor in qemu libvirt; do
    say "$hypervisor"
    /usr/bin/python3 -B "$scripts/${hypervisor}_migration.py" ublk "$store/$hypervisor" "${places[@]}"
    node 1 volume delete guest-disk --yes
done
no_io_errors

say 'the Proxmox VE plugin'
perl -T "$scripts/proxmox.t" ublk "$cluster"/{1,2,3}/run "$(cluster_pid 2)"
cluster_end
