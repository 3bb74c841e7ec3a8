{{/* The labels of a component. Takes a list of the root and the component's name. */}}
{{- define "qublk.labels" -}}
app.kubernetes.io/name: qublk
app.kubernetes.io/instance: {{ (first .).Release.Name }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "qublk.image" -}}
image: {{ printf "%s:%s" .Values.image.repository (toString .Values.image.tag) | quote }}
imagePullPolicy: IfNotPresent
{{- end }}

{{/* The nodes that the values select. */}}
{{- define "qublk.selection" -}}
nodeSelector: {{ merge (dict "kubernetes.io/os" "linux") .Values.nodeSelector | toJson }}
tolerations: {{ append .Values.tolerations (dict "key" "qublk.csi/fenced" "operator" "Exists") | toJson }}
{{- end }}

{{/* The annotation of a DaemonSet from which the controllers learn the selection. */}}
{{- define "qublk.selectionAnnotation" -}}
qublk.csi/placement: {{ include "qublk.selection" . | fromYaml | toJson | squote }}
{{- end }}

{{/*
Daemons and plugins run where a controller has set the first label, or the driver has registered. So neither a taint
nor a new selector takes them from under a volume.
*/}}
{{- define "qublk.placement" -}}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions: [{key: qublk.csi/selected, operator: Exists}]
        - matchExpressions: [{key: qublk.csi/node, operator: Exists}]
tolerations: [{operator: Exists}]
{{ include "qublk.podBasics" . }}
{{- end }}

{{- define "qublk.podBasics" -}}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
enableServiceLinks: false
{{- end }}

{{/* A service account, and its roles in the cluster and in the release's namespace. */}}
{{- define "qublk.account" -}}
{{- $name := printf "%s-%s" .root.Release.Name .name -}}
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}}
{{- range $kind, $rules := dict "ClusterRole" .cluster "Role" .own }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {name: {{ $name }}}
rules: {{ toJson $rules }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.root.Release.Namespace }}}]
{{- end }}
{{- end }}

{{- define "qublk.daemonPod" -}}
{{- $file := .Values.daemon.diskFile | default dict -}}
{{- $disks := .Values.daemon.disks | default list }}
{{- $data := printf "%s/" (clean .Values.daemon.dataDir) }}
{{- if and $file.size (hasPrefix $data (printf "%s/" ($file.dir | default "/var/lib/qublk-disks" | clean))) }}
{{- fail "daemon.diskFile.dir must be outside daemon.dataDir" }}
{{- end }}
{{- range .Values.daemon.groups }}
{{- range .disks }}{{ $disks = append $disks .path | uniq }}{{ end }}
{{- end -}}
{{ include "qublk.placement" . }}
serviceAccountName: {{ .Release.Name }}-daemon
# At a shutdown of the node, the kubelet stops pods of this class last.
{{ include "qublk.podSettings" (list .Values.daemon "system-node-critical") }}
terminationGracePeriodSeconds: 60
hostNetwork: true
{{- if (.Values.backup).secret }}
# The endpoint of S3 may be a Service.
dnsPolicy: ClusterFirstWithHostNet
{{- end }}
# Some kernels refuse a ublk server in another PID namespace.
hostPID: true
containers:
  - name: daemon
    {{- include "qublk.image" . | nindent 4 }}
    args:
      - csi
      - daemon
      - --secret={{ .Release.Name }}-cluster
      - --node=$(NODE_NAME)
      - --address=$(QUBLK_ADDRESS)
      - --domain-label={{ .Values.daemon.domainLabel }}
      {{- with .Values.daemon.groups }}
      - {{ printf "--groups=%s" (toJson .) | quote }}
      {{- end }}
    env:
      - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      - {name: QUBLK_ADDRESS, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
      {{- if .Values.monitoring.serviceMonitor }}
      - {name: QUBLK_WEB, value: $(QUBLK_ADDRESS)}
      {{- end }}
      {{- if $file.size }}
      - {name: DISK_FILE_SIZE, value: {{ quote $file.size }}}
      {{- end }}
      {{- range $name, $value := .Values.daemon.settings }}
      - {name: QUBLK_{{ $name | upper | replace "-" "_" }}, value: {{ toString $value | quote }}}
      {{- end }}
      {{- include "qublk.extra" .Values.daemon.extraEnv | nindent 6 }}
    {{- include "qublk.containerSettings" (list .Values.daemon (dict "privileged" true)) | nindent 4 }}
    # No liveness probe: a restart would only add a pause.
    readinessProbe:
      exec: {command: [qublk, csi, probe]}
      timeoutSeconds: 5
    # Never the kubelet's directory: a daemon that holds a mount of its own device cannot exit.
    volumeMounts:
      - {name: run, mountPath: /run/qublk}
      - {name: data, mountPath: /var/lib/qublk}
      {{- if $file.size }}
      - {name: disk-file, mountPath: /var/lib/qublk-disks}
      {{- end }}
      - {name: dev, mountPath: /dev}
      - {name: udev-rules, mountPath: /run/udev/rules.d}
      - {name: modules, mountPath: /lib/modules, readOnly: true}
      {{- range $index, $path := $disks }}
      - {name: disk-{{ $index }}, mountPath: {{ quote $path }}}
      {{- end }}
      {{- if (.Values.backup).secret }}
      - {name: backup-secret, mountPath: /etc/qublk/backup, readOnly: true}
      {{- end }}
      {{- include "qublk.extra" .Values.daemon.extraVolumeMounts | nindent 6 }}
volumes:
  - {name: run, hostPath: {path: {{ quote .Values.runDir }}, type: DirectoryOrCreate}}
  - {name: data, hostPath: {path: {{ quote .Values.daemon.dataDir }}, type: DirectoryOrCreate}}
  {{- if $file.size }}
  - {name: disk-file, hostPath: {path: {{ $file.dir | default "/var/lib/qublk-disks" | quote }}, type: DirectoryOrCreate}}
  {{- end }}
  - {name: dev, hostPath: {path: /dev}}
  - {name: udev-rules, hostPath: {path: /run/udev/rules.d, type: DirectoryOrCreate}}
  - {name: modules, hostPath: {path: {{ quote .Values.daemon.modulesDir }}}}
  {{- with (.Values.backup).secret }}
  # Without the restore key. It is optional, because a missing Secret must not stop the volumes.
  - name: backup-secret
    secret:
      secretName: {{ quote . }}
      optional: true
      defaultMode: 0400
      items: [{key: credentials, path: credentials}, {key: ca.pem, path: ca.pem}, {key: naming.key, path: naming.key}]
  {{- end }}
  {{- include "qublk.extra" .Values.daemon.extraVolumes | nindent 2 }}
  {{- range $index, $path := $disks }}
  - {name: disk-{{ $index }}, hostPath: {path: {{ quote $path }}, type: DirectoryOrCreate}}
  {{- end }}
{{- end }}

{{/* The controller replaces each daemon whose pod has another revision than its DaemonSet. */}}
{{- define "qublk.revision" -}}
{{- $metadata := pick .Values.daemon "podLabels" "podAnnotations" | toJson -}}
qublk.csi/daemon-revision: {{ include "qublk.daemonPod" . | cat $metadata | sha256sum | trunc 12 | quote }}
{{- end }}
