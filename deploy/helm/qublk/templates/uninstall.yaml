# Fails 'helm uninstall' while pods use volumes. Helm's own message has only the name of this Job.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name | trunc 40 }}-volumes-must-be-unused
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{- include "qublk.labels" (list . "uninstall") | nindent 8 }}
        {{- include "qublk.extra" .Values.controller.podLabels | nindent 8 }}
      annotations: {{ .Values.controller.podAnnotations | default dict | toJson }}
    spec:
      {{- include "qublk.selection" . | nindent 6 }}
      {{- include "qublk.podBasics" . | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-controller
      restartPolicy: Never
      containers:
        - name: check
          {{- include "qublk.image" . | nindent 10 }}
          args: [csi, unused]
          {{- $context := include "qublk.unprivileged" . | fromYaml }}
          {{- include "qublk.containerSettings" (list .Values.controller $context) | nindent 10 }}
