# It has no rights in the API, but OpenShift lets pods be privileged by their account.
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ .Release.Name }}-node}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-node
  annotations: {{- include "qublk.selectionAnnotation" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "qublk.labels" (list . "node") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "qublk.labels" (list . "node") | nindent 8 }}
        {{- include "qublk.extra" .Values.node.podLabels | nindent 8 }}
      annotations: {{- include "qublk.revision" . | nindent 8 }}
        {{- include "qublk.extra" .Values.node.podAnnotations | nindent 8 }}
    spec:
      {{- include "qublk.placement" . | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-node
      automountServiceAccountToken: false
      {{- include "qublk.podSettings" (list .Values.node "system-node-critical") | nindent 6 }}
      containers:
        - name: node
          {{- include "qublk.image" . | nindent 10 }}
          args:
            - csi
            - node
            - {{ printf "--kubelet=%s" .Values.kubeletDir | quote }}
            {{- with .Values.node.trimInterval }}
            - --trim-interval={{ . }}
            {{- end }}
          env: {{ .Values.node.extraEnv | default list | toJson }}
          {{- include "qublk.containerSettings" (list .Values.node (dict "privileged" true)) | nindent 10 }}
          volumeMounts:
            - {name: run, mountPath: /run/qublk, readOnly: true}
            - {name: dev, mountPath: /dev}
            - {name: kubelet, mountPath: {{ quote .Values.kubeletDir }}, mountPropagation: Bidirectional}
            {{- include "qublk.extra" .Values.node.extraVolumeMounts | nindent 12 }}
      volumes:
        - {name: run, hostPath: {path: {{ quote .Values.runDir }}, type: DirectoryOrCreate}}
        - {name: dev, hostPath: {path: /dev}}
        - {name: kubelet, hostPath: {path: {{ quote .Values.kubeletDir }}, type: Directory}}
        {{- include "qublk.extra" .Values.node.extraVolumes | nindent 8 }}
