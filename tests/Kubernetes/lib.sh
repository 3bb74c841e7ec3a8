# shellcheck shell=bash
# What every test here begins with.
# shellcheck source=eng/kubernetes.d/cluster.sh
. eng/kubernetes.d/cluster.sh
# shellcheck source=eng/kubernetes.d/loads.sh
. eng/kubernetes.d/loads.sh
# shellcheck source=tests/Kubernetes/snapshots.sh
. tests/Kubernetes/snapshots.sh

# On two processors, a starved daemon must not count as dead.
patient=(--set daemon.settings.silence=6s)

begin() {
    cluster_start
    snapshot_kinds
    say 'Kubernetes runs'
    chart install "${patient[@]}"
    within 240 is_whole
    say 'the chart is installed'
}

exists() { ask alpha volume list --json | jq -e --arg name "$1" 'any(.[]; .name == $name)'; }
is_deleted() { ask alpha volume list --json | jq -e --arg name "$1" 'all(.[]; .name != $name)'; }
is_empty() { ask alpha volume list --json | jq -e 'length == 0' && [[ -z $(kubectl get pv --output name) ]]; }

# in_daemon NODE ARGUMENT...: runs qublk in the pod of a node's daemon.
in_daemon() {
    kubectl exec --namespace qublk "$(kubectl get pods --namespace qublk --output name \
        --selector app.kubernetes.io/component=daemon --field-selector "spec.nodeName=$1")" -- qublk "${@:2}"
}

# is_refused TEXT COMMAND...
is_refused() {
    local said
    if said=$(trap - ERR && "${@:2}" 2>&1) || [[ $said != *"$1"* ]]; then fail "not refused: ${*:2}: $said"; fi
}

# megabytes_in POD: the size of its filesystem.
megabytes_in() { in_pod "$1" 'df -Pm /data' | awk 'NR == 2 { print $2 }'; }
is_larger() { (($(megabytes_in "$1") > $2)); }

# uses CLAIM OPERATOR MEGABYTES: compares the space of its replica on alpha, as test does.
uses() {
    local id
    id=$(ask alpha volume show "$(volume_of "$1")" --json | jq -r .id)
    test "$(du -m "$work/alpha/lib/qublk/replicas/$id"*.img | cut -f 1)" "$2" "$3"
}

# gives_space_back POD CLAIM: for a small ext4, and a short node.trimInterval.
gives_space_back() {
    in_pod "$1" 'yes | dd of=/data/large bs=1M count=12 iflag=fullblock conv=fsync status=none'
    within 120 uses "$2" -ge 12
    in_pod "$1" 'rm /data/large && sync /data'
    within 300 uses "$2" -lt 10
}
