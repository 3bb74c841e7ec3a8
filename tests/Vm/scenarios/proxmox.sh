#!/usr/bin/env bash
# title: the Proxmox VE plugin on ublk devices and XFS: a container's filesystem, import and export
# disk: 4G
# slow-clock: 3
# memory: 2G
# timeout: 1200
# kernels: 6.12 newest
# shellcheck source=tests/Vm/scenarios/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

modprobe veth 2>/dev/null || true
modprobe ext4 2>/dev/null || true
make_store xfs
nodes=3
cluster=$store/cluster
mkdir "$cluster" "$store/bin"
ln -s "$qublk" "$store/bin/qublk"
PATH=$store/bin:$PATH
cluster_begin
perl -T "$root/tests/Cluster/Hypervisors/proxmox.t" ublk "$cluster"/{1,2,3}/run "$(cluster_pid 2)" containers
no_io_errors
cluster_end
