{{- include "trilby.normalizeValues" . -}}
apiVersion: v1
kind: Service
metadata:
  name: dapr-sentry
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
    app: dapr-sentry
  ports:
    - name: grpc
      port: {{ .Values.ports.port }}
      targetPort: {{ .Values.ports.targetPort }}
      protocol: {{ .Values.ports.protocol }}
      appProtocol: tls
    {{- include "trilby.includeIndented" (list "trilby.metricsServicePort" . 4) }}
    {{- if .Values.oidc.enabled }}
    - name: oidc
      port: {{ .Values.oidc.server.port }}
      targetPort: 9080
      protocol: TCP
      appProtocol: {{ ternary "https" "http" .Values.oidc.tls.enabled }}
    {{- end }}
