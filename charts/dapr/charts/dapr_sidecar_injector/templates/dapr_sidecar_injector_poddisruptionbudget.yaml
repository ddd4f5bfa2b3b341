{{- include "trilby.normalizeValues" . -}}
{{- if .Values.enabled }}
{{ include "trilby.disruptionBudget" (dict "root" . "name" "dapr-sidecar-injector-disruption-budget" "app" "dapr-sidecar-injector") }}
{{- end }}
