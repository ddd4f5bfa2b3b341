{{- include "trilby.normalizeValues" . -}}
{{- $monitor := .Values.global.prometheus.podMonitor }}
{{- if and .Values.global.prometheus.enabled $monitor.enabled }}
{{- with .Subcharts.dapr_config }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: dapr-control-plane
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
    {{- include "trilby.includeIndented" (list "trilby.stringMap" $monitor.labels 4) }}
spec:
  selector:
    matchExpressions:
      - key: app
        operator: In
        values: [dapr-operator, dapr-sentry, dapr-sidecar-injector, dapr-placement-server, dapr-scheduler-server, dapr-shared-instances, dapr-sidecar-rollouts]
  podMetricsEndpoints:
    - port: metrics
      path: /
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
{{- if include "trilby.runsSharedInstances" . }}
---
# Scrapes the proxies of shared instances, which run in the namespaces of their apps.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: dapr-shared-instances
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
    {{- include "trilby.includeIndented" (list "trilby.stringMap" $monitor.labels 4) }}
spec:
  selector:
    matchExpressions:
      - key: trilby.dev/instance
        operator: Exists
  namespaceSelector:
    {{- if .Values.global.rbac.namespaced }}
    matchNames: [{{ .Release.Namespace | quote }}]
    {{- else }}
    any: true
    {{- end }}
  podMetricsEndpoints:
    - port: proxy-metrics
      path: /
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
