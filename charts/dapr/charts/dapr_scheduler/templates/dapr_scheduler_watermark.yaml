{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.global.scheduler.enabled .Values.postgres.secretName }}
{{- /* The scheduler records its newest write here, to recognize an empty or outdated database. The
chart sets no data, so an upgrade keeps the record. */}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-scheduler-watermark
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-scheduler-server
    {{- include "trilby.labels" . | nindent 4 }}
{{- end }}
