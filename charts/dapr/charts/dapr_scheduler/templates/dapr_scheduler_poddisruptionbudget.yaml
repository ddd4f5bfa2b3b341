{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
{{ include "trilby.disruptionBudget" (dict "root" . "name" "dapr-scheduler-server-disruption-budget" "app" "dapr-scheduler-server" "always" true) }}
{{- end }}
