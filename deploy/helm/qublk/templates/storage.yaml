apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: qublk.csi}
spec:
  # The storage cluster keeps a volume on one node. VolumeAttachments would hold a dead node's volume for minutes.
  attachRequired: false
  fsGroupPolicy: File
  storageCapacity: true
  {{- if .Values.seLinuxMount }}
  seLinuxMount: true
  {{- end }}
{{- with .Values.storageClass }}
{{- if .enabled }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name }}
  annotations: {storageclass.kubernetes.io/is-default-class: {{ quote .default }}}
provisioner: qublk.csi
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy }}
parameters:
  {{- range $name, $value := .parameters }}
  {{ $name }}: {{ toJson $value | trimAll "\"" | quote }}
  {{- end }}
{{- if $.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1/VolumeSnapshotClass" }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: {{ .name }}}
driver: qublk.csi
deletionPolicy: Delete
{{- end }}
{{- end }}
{{- end }}
