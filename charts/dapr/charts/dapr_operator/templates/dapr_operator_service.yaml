{{- include "trilby.normalizeValues" . -}}
apiVersion: v1
kind: Service
metadata:
  name: dapr-api
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
  {{- with include "trilby.annotations" (list . .Values.apiService.annotations) | trim }}
  annotations:
    {{- . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.apiService.type }}
  {{- include "trilby.includeIndented" (list "trilby.ipFamilies" . 2) }}
  selector:
    app: dapr-operator
  ports:
    - name: grpc
      port: {{ .Values.ports.port }}
      targetPort: {{ .Values.ports.targetPort }}
      protocol: {{ .Values.ports.protocol }}
      appProtocol: tls
    {{- /* Sidecars injected by old Dapr releases still connect to port 80. */}}
    {{- if ne (int64 .Values.ports.port) 80 }}
    - name: legacy
      port: 80
      targetPort: {{ .Values.ports.targetPort }}
      protocol: {{ .Values.ports.protocol }}
      appProtocol: tls
    {{- end }}
    {{- include "trilby.includeIndented" (list "trilby.metricsServicePort" . 4) }}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-webhook
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
  {{- with .Values.webhookService.annotations }}
  annotations:
    {{- include "trilby.includeIndented" (list "trilby.stringMap" . 4) }}
  {{- end }}
spec:
  type: {{ .Values.webhookService.type }}
  {{- include "trilby.includeIndented" (list "trilby.ipFamilies" . 2) }}
  selector:
    app: dapr-operator
  ports:
    - port: 443
      targetPort: 19443
      protocol: TCP
      appProtocol: https
