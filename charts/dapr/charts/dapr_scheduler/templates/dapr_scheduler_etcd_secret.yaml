{{- if and .Values.global.scheduler.enabled .Values.etcdClientPassword (not .Values.etcdClientPasswordSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: dapr-scheduler-etcd-client
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-scheduler-server
    {{- include "trilby.labels" . | nindent 4 }}
data:
  password: {{ .Values.etcdClientPassword | b64enc | quote }}
{{- end }}
