# shellcheck shell=bash
# Claims, and pods that use them. A writer appends records to its volume, and each that is synced to its file in
# $work/journal, which outlives every node: "UID NUMBER NODE UPTIME", or "error".
: "${work:?}"

apply() { kubectl apply --filename - >/dev/null; }

# get KIND/NAME JSONPATH
get() { kubectl get "$1" --output "jsonpath={$2}"; }

# has KIND/NAME JSONPATH VALUE
has() { [[ $(get "$1" "$2") == "$3" ]]; }

is_gone() { [[ -z $(kubectl get "$1" --ignore-not-found --output name) ]]; }

# has_event NAME TEXT
has_event() {
    kubectl get events --all-namespaces --field-selector "involvedObject.name=$1" --output json |
        jq -e --arg text "$2" 'any(.items[]; .message | contains($text))'
}

# class NAME PARAMETERS [MEMBERS]
class() {
    apply <<<"{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: $1}, provisioner: qublk.csi,
        allowVolumeExpansion: true, parameters: {$2}, ${3:-}}"
}

# claim NAME SIZE [CLASS [MEMBERS]]; $modes has its access modes.
claim() {
    apply <<<"{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1}, spec: {storageClassName: ${3:-qublk},
        accessModes: [${modes:-ReadWriteOnce}], resources: {requests: {storage: $2}}, ${4:-}}}"
}

volume_of() { get "pvc/$1" .spec.volumeName; }

# pod_spec CLAIM COMMAND [NODE]: the volume is at /data, or with $raw at /dev/data. The node is only preferred.
# With $as_root or $raw, the pod has no fsGroup, so the kubelet never looks into its volume.
pod_spec() {
    jq -cn --arg claim "$1" --arg command "$2" --arg node "${3:-any}" --arg raw "${raw:-}" \
        --arg root "${as_root:-}" '{
        terminationGracePeriodSeconds: 0,
        securityContext: {runAsUser: 1000, runAsGroup: 1000, fsGroup: 2000},
        affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference:
            {matchExpressions: [{key: "kubernetes.io/hostname", operator: "In", values: [$node]}]}}]}},
        containers: [{name: "load", image: "localhost/load:latest", imagePullPolicy: "Never",
            command: ["sh", "-c", $command],
            env: [{name: "UID", valueFrom: {fieldRef: {fieldPath: "metadata.uid"}}},
                {name: "NODE", valueFrom: {fieldRef: {fieldPath: "spec.nodeName"}}}],
            volumeDevices: [{name: "data", devicePath: "/dev/data"} | select($raw != "")],
            volumeMounts: [{name: "journal", mountPath: "/journal"},
                ({name: "data", mountPath: "/data"} | select($raw == ""))]}],
        volumes: [{name: "data", persistentVolumeClaim: {claimName: $claim}},
            {name: "journal", hostPath: {path: "/var/lib/journal"}}]} |
        if $raw + $root != "" then del(.securityContext) else . end'
}

# pod NAME CLAIM NODE: it only waits.
pod() {
    apply <<<"{apiVersion: v1, kind: Pod, metadata: {name: $1}, spec: $(pod_spec "$2" 'exec sleep 86400' |
        jq -c --arg node "$3" '.nodeSelector = {"kubernetes.io/hostname": $node}')}"
}

# agent NAME NODE: a privileged pod that sees the node's /var/lib, as those of monitoring do.
agent() {
    apply <<<"{apiVersion: v1, kind: Pod, metadata: {name: $1}, spec: {nodeName: $2, terminationGracePeriodSeconds: 0,
        hostNetwork: true, containers: [{name: agent, image: 'localhost/load:latest', imagePullPolicy: Never,
            securityContext: {privileged: true}, volumeMounts: [{name: host, mountPath: /host, readOnly: true}]}],
        volumes: [{name: host, hostPath: {path: /var/lib}}]}}"
}

runs() { has "pod/$1" .status.phase Running; }

# in_pod NAME COMMAND
in_pod() { kubectl exec "$1" -- sh -c "$2"; }

# stateful_set NAME COMMAND [NODE]: one pod, NAME-0, on the claim NAME.
stateful_set() {
    install -m 666 /dev/null "$work/journal/$1"
    apply <<<"{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: $1}, spec: {selector: {matchLabels: {load: $1}},
        template: {metadata: {labels: {load: $1}, annotations: {${annotations:-}}}, spec: $(pod_spec "$1" "${@:2}")}}}"
}

# writer NAME [NODE]
writer() {
    # shellcheck disable=SC2016 # for the pod's shell
    stateful_set "$1" 'for n in $(seq 100000); do
        if echo "$UID $n" | dd of=/data/records oflag=append conv=notrunc,fsync status=none; then
            read -r uptime _ </proc/uptime && echo "$UID $n $NODE $uptime"
        else echo error; fi >>/journal/'"$1; sleep ${pause:-0.3}; done" "${@:2}"
}

last_record() { grep -v error "$work/journal/$1" | tail -n 1; }
node_of() { last_record "$1" | cut -d ' ' -f 3; }
has_left() { [[ $(node_of "$1") != "$2" ]]; }
records_of() { grep -vc error "$work/journal/$1" || true; }
has_records() { (($(records_of "$1") >= $2)); }
pods_of() { grep -v error "$work/journal/$1" | cut -d ' ' -f 1 | uniq; }
has_pods() { (($(pods_of "$1" | wc -l) >= $2)); }

# writes NAME: waits for further records.
writes() { within 240 has_records "$1" $(($(records_of "$1") + 2)); }

# is_undisturbed NAME: it still writes, from its first pod, and has met no error.
is_undisturbed() {
    writes "$1"
    if grep -q error "$work/journal/$1" || has_pods "$1" 2; then fail "$1 has met an error, or was replaced"; fi
}

# has_all_records NAME [POD]: the volume has all that was synced, and no pod has synced after its successor.
has_all_records() {
    local synced=$work/$1.synced
    grep -v error "$work/journal/$1" | cut -d ' ' -f 1,2 >"$synced"
    within 60 runs "$1-0"
    in_pod "$1-0" 'cat /data/records' >"$work/$1.found"
    if grep -vxFf "$work/$1.found" "$synced"; then fail "$1 has lost these records"; fi
    [[ -z $(pods_of "$1" | sort | uniq -d) ]] || fail "two pods of $1 have written in turns"
}

# seconds_until_elsewhere NAME UPTIME: from that moment to the first record of the newest pod.
seconds_until_elsewhere() {
    grep -m 1 "$(pods_of "$1" | tail -n 1)" "$work/journal/$1" | awk -v since="$2" '{ printf "%.1f\n", $4 - since }'
}

now() { cut -d ' ' -f 1 /proc/uptime; }

# remove NAME...: pods, StatefulSets and claims of these names, and so their volumes.
remove() { kubectl delete statefulsets,pods,pvc "$@" --ignore-not-found --wait=false >/dev/null; }

# together FUNCTION...: runs them at once, and fails if one does.
together() {
    local part parts=()
    for part in "$@"; do
        {
            "$part"
            say "passed: $part"
        } &
        parts+=($!)
    done
    for part in "${parts[@]}"; do wait "$part" || exit 1; done
}

# process_of NODE TEXT: the ID, on that node, of the process whose command line begins so.
process_of() { on "$1" pgrep --full --newest "^(/usr/bin/)?$2"; }

# kill_on NODE TEXT
kill_on() { on "$1" kill -KILL "$(process_of "$@")"; }
