{{- include "trilby.normalizeValues" . -}}
{{ include "trilby.disruptionBudget" (dict "root" . "name" "dapr-operator-disruption-budget" "app" "dapr-operator") }}
