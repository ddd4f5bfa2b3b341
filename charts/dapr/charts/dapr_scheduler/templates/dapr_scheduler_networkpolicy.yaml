{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
{{- /* Replicas also need the API port, because a joining replica calls the others on it. */}}
{{ include "trilby.networkPolicy" (dict "root" . "app" "dapr-scheduler-server" "sidecars" (list 50006) "replicas" (list 2380 50006)) }}
{{- end }}
