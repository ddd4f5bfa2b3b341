{{- include "trilby.normalizeValues" . -}}
{{- if include "scheduler.hasBackups" . }}
{{- $name := "dapr-scheduler-backups" }}
{{ include "rbac.account" (dict "root" . "name" $name "annotations" .Values.backups.serviceAccount.annotations) }}
---
{{ include "rbac.role" (dict "root" . "name" $name "account" $name "namespaced" true "rules" (include "rbac.podEventRules" .)) }}
{{- with include "trilby.networkPolicy" (dict "root" . "app" $name) | trim }}
---
{{ . }}
{{- end }}
{{- end }}
