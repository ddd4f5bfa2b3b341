{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
{{ include "rbac.account" (dict "root" . "name" "dapr-scheduler" "annotations" .Values.serviceAccount.scheduler.annotations) }}
{{- if not .Values.global.rbac.namespaced }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-scheduler" "account" "dapr-scheduler" "namespaced" false "rules" (include "rbac.schedulerRules" .)) }}
{{- end }}
{{- if include "rbac.daprSchedulerNeedsPods" . }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-scheduler-pods" "account" "dapr-scheduler" "namespaced" true "rules" (include "rbac.daprSchedulerPodRules" .)) }}
{{- end }}
{{- end }}
