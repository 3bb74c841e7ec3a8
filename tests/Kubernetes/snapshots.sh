# shellcheck shell=bash
# Plays the cluster's snapshot-controller, which is in no package: its kinds, and what it writes to them.

snapshot_kinds() {
    local kind scope plural
    while read -r kind scope plural; do
        apply <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: $plural.snapshot.storage.k8s.io, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: snapshot.storage.k8s.io
  scope: $scope
  names: {kind: $kind, plural: $plural}
  versions:
    - {name: v1, served: true, storage: true, subresources: {status: {}},
       schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
END
    done <<END
VolumeSnapshot Namespaced volumesnapshots
VolumeSnapshotContent Cluster volumesnapshotcontents
VolumeSnapshotClass Cluster volumesnapshotclasses
END
    kubectl wait --for condition=Established crd --all >/dev/null
}

# snapshot_ask NAME CLAIM CLASS
snapshot_ask() {
    apply <<<"{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: $1},
        spec: {source: {persistentVolumeClaimName: $2}}}"
    apply <<<"{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshotContent, metadata: {name: of-$1,
            finalizers: [snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection]},
        spec: {driver: qublk.csi, deletionPolicy: Delete, sourceVolumeMode: Filesystem, volumeSnapshotClassName: $3,
            source: {volumeHandle: $(volume_of "$2")},
            volumeSnapshotRef: {name: $1, namespace: default, uid: $(get "volumesnapshot/$1" .metadata.uid)}}}"
}

# snapshot NAME CLAIM
snapshot() {
    snapshot_ask "$1" "$2" qublk
    within 120 has "volumesnapshotcontent/of-$1" .status.readyToUse true
    kubectl patch volumesnapshot "$1" --subresource status --type merge \
        --patch "status: {readyToUse: true, boundVolumeSnapshotContentName: of-$1}" >/dev/null
}

snapshot_delete() {
    kubectl annotate volumesnapshotcontent "of-$1" snapshot.storage.kubernetes.io/volumesnapshot-being-deleted=yes
    kubectl delete "volumesnapshot/$1" "volumesnapshotcontent/of-$1" --timeout 120s
} >/dev/null
