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
        values: [dapr-operator, dapr-sentry, dapr-sidecar-injector, dapr-placement-server, dapr-scheduler-server, dapr-scheduler-backups, dapr-shared-instances, dapr-sidecar-rollouts]
  # Dapr's dashboard and the DaprServiceDown alert select services by this label.
  podTargetLabels: [app]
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
  {{- include "trilby.tenantMonitorSpec" . | nindent 2 }}
  podMetricsEndpoints:
    - port: proxy-metrics
      path: /
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
      {{- include "trilby.tenantRelabelings" "(trilby_proxy|process)_.+" | nindent 6 }}
{{- end }}
{{- /* A revision renders no monitor for sidecars, because each sidecar would be scraped twice. */}}
{{- if and $monitor.sidecars (not .Values.global.revision) }}
---
# Scrapes every daprd: sidecars, native sidecars and shared instances. Prometheus also discovers the
# ports of init containers, so native sidecars need no separate endpoint.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: dapr-sidecars
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
    {{- include "trilby.includeIndented" (list "trilby.stringMap" $monitor.labels 4) }}
spec:
  selector:
    matchExpressions:
      - key: dapr.io/metrics-enabled
        operator: In
        values: ["true"]
  {{- include "trilby.tenantMonitorSpec" . | nindent 2 }}
  podMetricsEndpoints:
    - port: dapr-metrics
      path: /
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
      {{- include "trilby.tenantRelabelings" "(dapr_(runtime|component|http|grpc|resiliency|error)|go|process)_.+" | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
