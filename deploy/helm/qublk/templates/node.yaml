apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-node
spec:
  selector:
    matchLabels: {{- include "qublk.labels" (list . "node") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "qublk.labels" (list . "node") | nindent 8 }}
      annotations: {{- include "qublk.revision" . | nindent 8 }}
    spec:
      {{- include "qublk.placement" . | nindent 6 }}
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      containers:
        - name: node
          {{- include "qublk.image" . | nindent 10 }}
          args: [csi, node, {{ printf "--kubelet=%s" .Values.kubeletDir | quote }}]
          securityContext: {privileged: true}
          resources: {{ toJson .Values.node.resources }}
          volumeMounts:
            - {name: run, mountPath: /run/qublk, readOnly: true}
            - {name: dev, mountPath: /dev}
            - {name: kubelet, mountPath: {{ quote .Values.kubeletDir }}, mountPropagation: Bidirectional}
      volumes:
        - {name: run, hostPath: {path: {{ quote .Values.runDir }}, type: DirectoryOrCreate}}
        - {name: dev, hostPath: {path: /dev}}
        - {name: kubelet, hostPath: {path: {{ quote .Values.kubeletDir }}, type: Directory}}
