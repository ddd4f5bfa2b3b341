{{- include "trilby.normalizeValues" . -}}
{{- if .Values.rotation.restarts }}
{{ include "rbac.role" (dict "root" . "name" "dapr-sentry-restarts" "account" "dapr-sentry" "namespaced" false "rules" (include "rbac.sentryRestartRules" .)) }}
{{- end }}
