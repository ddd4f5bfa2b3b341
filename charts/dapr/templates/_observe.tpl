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

{{- /* Renders the annotation that links an alert to its runbook. Takes the alert's name. */}}
{{- define "trilby.runbook" -}}
runbook_url: https://trilby-dev.github.io/trilby/reference/alerts.html#{{ lower . }}
{{- end }}

{{- /* Renders the alert for a service that has no reachable replica. Takes a dict with root and app.
The expression uses `absent`, because a service without pods has no `up` series at all. */}}
{{- define "trilby.serviceDownAlert" -}}
- alert: DaprServiceDown
  expr: absent(up{namespace={{ quote .root.Release.Namespace }}, app={{ quote .app }}} == 1)
  for: 3m
  labels: {severity: critical, namespace: {{ quote .root.Release.Namespace }}, app: {{ .app }}}
  annotations:
    summary: No replica of {{ .app }} is reachable
    description: Prometheus cannot scrape any pod of the service. Check the status, Events and logs of its pods.
    {{ include "trilby.runbook" "DaprServiceDown" }}
{{- end }}

{{- /* Renders the PodMonitor fields that select the namespaces of apps and limit the cost of one
target. Tenants control these targets, so a target can return any metrics. */}}
{{- define "trilby.tenantMonitorSpec" -}}
namespaceSelector:
  {{- if .Values.global.rbac.namespaced }}
  matchNames: [{{ .Release.Namespace | quote }}]
  {{- else }}
  any: true
  {{- end }}
sampleLimit: {{ int64 .Values.global.prometheus.podMonitor.sampleLimit }}
bodySizeLimit: 32MiB
labelLimit: 30
labelNameLengthLimit: 128
labelValueLengthLimit: 1024
{{- end }}

{{- /* Renders the relabeling of an endpoint that a tenant controls. Takes a regular expression for
the metric names to keep. */}}
{{- define "trilby.tenantRelabelings" -}}
# The labels of the target take precedence over labels in the scraped metrics.
honorLabels: false
honorTimestamps: false
relabelings:
  # With an empty target label, a scraped `app_id` label would be kept.
  - {action: keep, sourceLabels: [__meta_kubernetes_pod_label_dapr_io_app_id], regex: .+}
  - {action: replace, sourceLabels: [__meta_kubernetes_pod_label_dapr_io_app_id], targetLabel: app_id}
  # Dapr's sidecar dashboard selects process metrics by the name of the app's Service.
  - {action: replace, sourceLabels: [app_id], targetLabel: service, replacement: "${1}-dapr"}
metricRelabelings:
  # Alerts and dashboards identify the control plane by metric names and by the `app` label.
  - {action: keep, sourceLabels: [__name__], regex: {{ quote . }}}
  - {action: labeldrop, regex: app|exported_app_id}
{{- end }}

{{- /* Returns a PromQL expression for the rate of calls from apps to daprd, by app and API. Takes a
list of two strings: additional label matchers for HTTP and for gRPC. */}}
{{- define "trilby.apiCallRate" -}}
sum by (namespace, app_id, api) (
  label_replace(rate(dapr_http_server_request_count{path!~"/v1.0/healthz.*"{{ index . 0 }}}[5m]), "api", "$1", "path", "/v1[^/]*/([a-z]+).*")
  or label_replace(rate(dapr_grpc_io_server_completed_rpcs{grpc_server_method!~"/dapr.proto.internals.*"{{ index . 1 }}}[5m]), "api", "$1", "grpc_server_method", "/dapr.proto.runtime.v1.Dapr/(.+)")
)
{{- end }}
