{{- include "trilby.normalizeValues" . -}}
{{- /* Renders one ConfigMap per dashboard, for Grafana's dashboard sidecar to load. */}}
{{- $root := . }}
{{- $dashboards := .Values.global.grafana.dashboards }}
{{- if $dashboards.enabled }}
{{- range $path, $dashboard := .Files.Glob "dashboards/*.json" }}
{{- with $root.Subcharts.dapr_config }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-grafana-{{ base $path | trimSuffix ".json" }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
    {{- include "trilby.includeIndented" (list "trilby.stringMap" $dashboards.labels 4) }}
data:
  {{ base $path }}: {{ toString $dashboard | quote }}
{{- end }}
{{- end }}
{{- end }}
