{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
{{- /* This Role depends on the job store, which the chart dapr_rbac cannot see. */}}
{{- $rules := list (include "rbac.trustBundleRules" .) (include "rbac.podEventRules" .) }}
{{- if .Values.postgres.secretName }}
{{- $rules = append $rules (include "rbac.schedulerWatermarkRules" .) }}
{{- else }}
{{- $rules = append $rules (include "rbac.schedulerScalingRules" .) }}
{{- end }}
{{ include "rbac.role" (dict "root" . "name" "dapr-scheduler" "account" "dapr-scheduler" "namespaced" true "rules" (join "\n" $rules)) }}
{{- end }}
