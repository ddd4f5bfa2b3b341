{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.global.scheduler.enabled .Values.paused }}
{{- /* The UID of this object identifies the pause. `trilby scheduler backup` records it, so that
`restore` can tell whether jobs have fired since the backup. It outlasts the StatefulSet, which a
move deletes. */}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-scheduler-pause
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-scheduler-server
    {{- include "trilby.labels" . | nindent 4 }}
{{- end }}
