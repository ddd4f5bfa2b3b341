{{- include "trilby.normalizeValues" . -}}
{{- if .Values.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: dapr-sidecar-injector
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
  {{- with include "trilby.annotations" (list . .Values.service.annotations) | trim }}
  annotations:
    {{- . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- include "trilby.includeIndented" (list "trilby.ipFamilies" . 2) }}
  selector:
    app: dapr-sidecar-injector
  ports:
    - name: https
      port: 443
      targetPort: https
      protocol: TCP
      appProtocol: https
    {{- include "trilby.includeIndented" (list "trilby.metricsServicePort" . 4) }}
{{- end }}
