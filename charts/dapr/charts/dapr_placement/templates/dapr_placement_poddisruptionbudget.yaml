{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.global.actors.enabled (eq .Values.global.actors.serviceName "placement") (gt (include "placement.replicas" . | int) 1) }}
{{ include "trilby.disruptionBudget" (dict "root" . "name" "dapr-placement-server-disruption-budget" "app" "dapr-placement-server" "always" true) }}
{{- end }}
