{{- include "trilby.normalizeValues" . -}}
{{- if .Values.dapr_config_chart_included }}
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: {{ .Values.dapr_default_system_config_name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  mtls:
    # Always set this field, because the dapr CLI reads it without checking that it exists.
    enabled: {{ .Values.global.mtls.enabled }}
    workloadCertTTL: {{ .Values.global.mtls.workloadCertTTL | quote }}
    allowedClockSkew: {{ .Values.global.mtls.allowedClockSkew | quote }}
    controlPlaneTrustDomain: {{ .Values.global.mtls.controlPlaneTrustDomain | quote }}
    sentryAddress: {{ include "trilby.sentryAddress" . | quote }}
{{- end }}
