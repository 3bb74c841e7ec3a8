{{- define "qublk.controllerRights" }}
cluster:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, patch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, patch, delete]}
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch, patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [get]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [patch]}
own:
  - {apiGroups: [storage.k8s.io], resources: [csistoragecapacities], verbs: [create, patch]}
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: [{{ .Release.Name }}-daemon], verbs: [get]}
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ .Release.Name }}-controller]
    verbs: [get, patch]
{{- end }}
{{ include "qublk.account" (merge (dict "root" . "name" "controller") (include "qublk.controllerRights" . | fromYaml)) }}
---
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
    spec:
      {{- include "qublk.placement" . | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-controller
      priorityClassName: system-cluster-critical
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "qublk.labels" (list . "controller") | nindent 18 }}
      containers:
        - name: controller
          {{- include "qublk.image" . | nindent 10 }}
          args: [csi, controller, --release={{ .Release.Name }}]
          # Root only because the daemon's socket is root's.
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {{ toJson .Values.controller.resources }}
          volumeMounts:
            - {name: run, mountPath: /run/qublk, readOnly: true}
      volumes:
        - {name: run, hostPath: {path: {{ quote .Values.runDir }}, type: DirectoryOrCreate}}
