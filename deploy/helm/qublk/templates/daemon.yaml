{{- define "qublk.daemonRights" }}
cluster:
  - {apiGroups: [""], resources: [nodes], verbs: [get, list]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims], verbs: [get]}
own:
  - {apiGroups: [""], resources: [podtemplates], resourceNames: [{{ .Release.Name }}-drain-guard], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [get]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ .Release.Name }}-cluster], verbs: [get, patch]}
{{- end }}
{{- if .Values.daemon.enabled }}
{{ include "qublk.account" (merge (dict "root" . "name" "daemon") (include "qublk.daemonRights" . | fromYaml)) }}
---
# The daemons fill it. It is kept, so that no new cluster begins even if all members' Nodes are gone.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-cluster
  annotations: {helm.sh/resource-policy: keep}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-daemon
  annotations:
    {{- include "qublk.revision" . | nindent 4 }}
    {{- include "qublk.selectionAnnotation" . | nindent 4 }}
spec:
  # The controller deletes the pods, each when 'qublk upgrade plan' calls that safe.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{- include "qublk.labels" (list . "daemon") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "qublk.labels" (list . "daemon") | nindent 8 }}
        {{- include "qublk.extra" .Values.daemon.podLabels | nindent 8 }}
      annotations: {{- include "qublk.revision" . | nindent 8 }}
        {{- include "qublk.extra" .Values.daemon.podAnnotations | nindent 8 }}
    spec: {{- include "qublk.daemonPod" . | nindent 6 }}
{{- end }}
