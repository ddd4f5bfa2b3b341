{{- /* Renders the apiVersion, kind and metadata of a service's PrometheusRule. Takes a dict with
root and app. */}}
{{- define "trilby.prometheusRuleHeader" -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .app }}
  namespace: {{ .root.Release.Namespace }}
  labels:
    app: {{ .app }}
    {{- include "trilby.labels" .root | nindent 4 }}
    {{- include "trilby.includeIndented" (list "trilby.stringMap" .root.Values.alerts.labels 4) }}
{{- end }}
