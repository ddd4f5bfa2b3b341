{{- include "trilby.normalizeValues" . -}}
{{- if .Values.enabled }}
{{ include "trilby.networkPolicy" (dict "root" . "app" "dapr-sidecar-injector" "webhook" (list 4000)) }}
{{- end }}
