{{- if .Values.global.scheduler.enabled }}
{{- /* A replica that joins calls the others on the API port. */}}
{{ include "trilby.networkPolicy" (dict "root" . "app" "dapr-scheduler-server" "sidecars" (list 50006) "replicas" (list 2380 50006)) }}
{{- end }}
