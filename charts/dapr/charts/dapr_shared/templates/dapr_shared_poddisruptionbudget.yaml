{{- include "trilby.normalizeValues" . -}}
{{- if include "trilby.runsSharedInstances" . }}
{{ include "trilby.disruptionBudget" (dict "root" . "name" "dapr-shared-instances-disruption-budget" "app" "dapr-shared-instances") }}
{{- end }}
