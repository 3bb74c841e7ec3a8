# shellcheck shell=bash
# What every test here begins with. The numbers in the tests' comments are those of docs/internals/testing.md#kubernetes.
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

# is_refused TEXT COMMAND...
is_refused() {
    local said
    if said=$(trap - ERR && "${@:2}" 2>&1) || [[ $said != *"$1"* ]]; then fail "not refused: ${*:2}: $said"; fi
}

# megabytes_in POD: the size of its filesystem.
megabytes_in() { in_pod "$1" 'df -Pm /data' | awk 'NR == 2 { print $2 }'; }
is_larger() { (($(megabytes_in "$1") > $2)); }
