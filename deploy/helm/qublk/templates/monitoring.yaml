{{- if .Values.monitoring.serviceMonitor }}
{{- if not .Values.daemon.enabled }}
{{- fail "monitoring.serviceMonitor needs daemon.enabled; scrape the hosts' daemons as docs/operate/monitoring.md says" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-metrics
  labels: {{- include "qublk.labels" (list . "daemon") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "qublk.labels" (list . "daemon") | nindent 4 }}
  ports: [{name: metrics, port: 7453}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  # The rules expect a job whose name begins with qublk.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "qublk.labels" (list . "daemon") | nindent 6 }}
  endpoints:
    - port: metrics
      scheme: https
      interval: 15s
      # The metrics have labels of their own, such as node and volume.
      honorLabels: true
      tlsConfig:
        serverName: qublk
        ca: {secret: {name: {{ .Values.monitoring.secret }}, key: authority.pem}}
      basicAuth:
        username: {name: {{ .Values.monitoring.secret }}, key: username}
        password: {name: {{ .Values.monitoring.secret }}, key: password}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec: {{- .Files.Get "qublk.rules.yml" | nindent 2 }}
{{- end }}
