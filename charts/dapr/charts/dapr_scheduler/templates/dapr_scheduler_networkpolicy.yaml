{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
{{- $backlog := ternary (list 50008) list .Values.backlog.enabled }}
{{- $backups := ternary (list 50006) list .Values.backups.enabled }}
{{- /* Replicas also need the API port, on which they call each other to join and to sum a backlog. */}}
{{- $replicas := ternary (list 2380 50006) (list 50006) (not .Values.postgres.secretName) }}
{{ include "trilby.networkPolicy" (dict "root" . "app" "dapr-scheduler-server" "sidecars" (list 50006) "replicas" $replicas "backups" $backups "monitoring" $backlog) }}
{{- end }}
