{{/* What the values add to each kind of pod. After 'helm upgrade --reuse-values', any of them may be missing. */}}

{{/* Takes a list of a component's values and its usual priority class. */}}
{{- define "qublk.podSettings" -}}
{{- $values := first . -}}
priorityClassName: {{ hasKey $values "priorityClassName" | ternary $values.priorityClassName (last .) | quote }}
securityContext: {{ $values.podSecurityContext | default dict | toJson }}
{{- end }}

{{/* Takes a list of a component's values and the security context that they change. */}}
{{- define "qublk.containerSettings" -}}
securityContext: {{ (first .).securityContext | default dict | mergeOverwrite (last .) | toJson }}
resources: {{ toJson (first .).resources }}
{{- end }}

{{/* Further entries of a list or a map. */}}
{{- define "qublk.extra" -}}
{{ with . }}{{ toYaml . }}{{ end }}
{{- end }}

{{- define "qublk.unprivileged" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* The value backup.schedules, as named schedules of the admin API. The controller adds their repository. */}}
{{- define "qublk.backupSchedules" -}}
{{- $all := list }}
{{- range $name, $given := (.Values.backup).schedules }}
{{- if not (kindIs "invalid" $given) }}
{{- $_ := required "backup.schedules needs backup.secret" $.Values.backup.secret }}
{{- $settings := merge (omit $given "selector") (dict "repository" "" "at" "02:00") }}
{{- $all = append $all (dict "name" $name "selector" $given.selector "backups" $settings) }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}
