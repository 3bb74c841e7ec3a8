# A drain skips the pods of DaemonSets. So the controller runs this pod, under a disruption budget, on each node that
# stores or votes. It also keeps two lists of nodes in the annotations here.
apiVersion: v1
kind: PodTemplate
metadata:
  name: {{ .Release.Name }}-drain-guard
  annotations: {qublk.csi/enabled: {{ ne (toString .Values.drainGuard) "false" | quote }}}
template:
  metadata:
    labels: {{- include "qublk.labels" (list . "drain-guard") | nindent 6 }}
  spec:
    {{- include "qublk.podBasics" . | nindent 4 }}
    # It needs no scheduler. Karpenter would not wait for a pod that tolerates its NoSchedule taint.
    tolerations: [{operator: Exists, effect: NoExecute}]
    automountServiceAccountToken: false
    {{- $values := pick .Values.controller "priorityClassName" }}
    {{- include "qublk.podSettings" (list $values "system-cluster-critical") | nindent 4 }}
    terminationGracePeriodSeconds: 1
    containers:
      - name: guard
        {{- include "qublk.image" . | nindent 8 }}
        args: [csi, drain-guard]
        securityContext: {{- include "qublk.unprivileged" . | nindent 10 }}
