{{- define "qublk.controllerRights" }}
cluster:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, patch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, patch, delete]}
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch, patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims], verbs: [get]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots, volumesnapshotclasses], verbs: [get]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [patch]}
own:
  - {apiGroups: [storage.k8s.io], resources: [csistoragecapacities], verbs: [create, patch]}
  - apiGroups: [apps]
    resources: [daemonsets]
    resourceNames: [{{ .Release.Name }}-daemon, {{ .Release.Name }}-node]
    verbs: [get]
  - {apiGroups: [""], resources: [podtemplates], resourceNames: [{{ .Release.Name }}-drain-guard], verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [create]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, create, delete]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ .Release.Name }}-controller]
    verbs: [get, patch]
{{- end }}
{{ include "qublk.account" (merge (dict "root" . "name" "controller") (include "qublk.controllerRights" . | fromYaml)) }}
---
# A controller creates it if it is missing. It is here so that it is deleted with the release.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: {{ .Release.Name }}-controller}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-controller
spec:
  replicas: {{ .Values.controller.replicas }}
  # A further pod might find no node without one.
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector:
    matchLabels: {{- include "qublk.labels" (list . "controller") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "qublk.labels" (list . "controller") | nindent 8 }}
        {{- include "qublk.extra" .Values.controller.podLabels | nindent 8 }}
      annotations: {{ .Values.controller.podAnnotations | default dict | toJson }}
    spec:
      {{- include "qublk.selection" . | nindent 6 }}
      {{- include "qublk.podBasics" . | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-controller
      {{- include "qublk.podSettings" (list .Values.controller "system-cluster-critical") | nindent 6 }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "qublk.labels" (list . "controller") | nindent 18 }}
      containers:
        - name: controller
          {{- include "qublk.image" . | nindent 10 }}
          args:
            - csi
            - controller
            - --release={{ .Release.Name }}
            {{- $schedules := include "qublk.backupSchedules" . }}
            {{- if (.Values.backup).secret }}
            - --backup-secret=/etc/qublk/backup
            - {{ printf "--backup-schedules=%s" $schedules | quote }}
            {{- if .Values.backup.restoreFromAnyCluster }}
            - --restore-from-any-cluster
            {{- end }}
            {{- end }}
          env: {{ .Values.controller.extraEnv | default list | toJson }}
          # Root only because the daemon's socket is root's. SELinux keeps a confined container from that socket.
          {{- $context := set (include "qublk.unprivileged" . | fromYaml) "seLinuxOptions" (dict "type" "spc_t") }}
          {{- include "qublk.containerSettings" (list .Values.controller $context) | nindent 10 }}
          readinessProbe:
            exec: {command: [qublk, csi, probe]}
            timeoutSeconds: 5
          volumeMounts:
            - {name: run, mountPath: /run/qublk, readOnly: true}
            {{- if (.Values.backup).secret }}
            - {name: backup-secret, mountPath: /etc/qublk/backup, readOnly: true}
            {{- end }}
            {{- include "qublk.extra" .Values.controller.extraVolumeMounts | nindent 12 }}
      volumes:
        - {name: run, hostPath: {path: {{ quote .Values.runDir }}, type: DirectoryOrCreate}}
        {{- with (.Values.backup).secret }}
        - {name: backup-secret, secret: {secretName: {{ quote . }}, optional: true, defaultMode: 0400}}
        {{- end }}
        {{- include "qublk.extra" .Values.controller.extraVolumes | nindent 8 }}
