{{- include "trilby.normalizeValues" . -}}
{{ include "trilby.disruptionBudget" (dict "root" . "name" "dapr-sentry-budget" "app" "dapr-sentry") }}
