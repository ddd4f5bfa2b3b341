{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
{{ include "scheduler.service" (dict "root" . "name" "dapr-scheduler-server" "port" 50006 "headless" true) }}
---
{{- /* Sidecars are configured with the address of this Service. */}}
{{ include "scheduler.service" (dict "root" . "name" "dapr-scheduler-server-a" "port" 443 "headless" false) }}
{{- end }}
