{{- include "trilby.normalizeValues" . -}}
{{- $alerts := .Values.global.prometheus.appAlerts }}
{{- /* These alerts cover the apps of all control planes, so a revision does not repeat them. */}}
{{- if and $alerts.enabled (not .Values.global.revision) }}
{{- with .Subcharts.dapr_config }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: dapr-apps
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
    {{- include "trilby.includeIndented" (list "trilby.stringMap" $alerts.labels 4) }}
spec:
  groups:
    - name: dapr-apps
      rules:
        {{- if include "trilby.runsSharedInstances" . }}
        {{- include "trilby.serviceDownAlert" (dict "root" . "app" "dapr-shared-instances") | nindent 8 }}
        {{- end }}
        - alert: DaprSidecarDown
          expr: count by (namespace, app_id) (up{job="{{ .Release.Namespace }}/dapr-sidecars"} == 0)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"Prometheus cannot scrape daprd in {{ $value }} pods of {{ $labels.namespace }}/{{ $labels.app_id }}"` }}
            description: daprd is crashing, is unreachable, or exceeds the sample limit. The other alerts for apps do not cover these pods.
            {{ include "trilby.runbook" "DaprSidecarDown" }}
        # The pods of an app on a shared instance have no daprd, so the proxies report them. An app
        # that is scaled to zero has no unready endpoints.
        - alert: DaprAppNotReady
          expr: |-
            max by (namespace, app_id) (trilby_proxy_endpoints{state="unready"}) > 0
            unless max by (namespace, app_id) (trilby_proxy_endpoints{state="ready"}) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"None of the {{ $value }} pods of {{ $labels.namespace }}/{{ $labels.app_id }} is ready"` }}
            description: The shared instance cannot deliver calls to the app. The app crashes, does not listen on its port, or cannot reach the instance.
            {{ include "trilby.runbook" "DaprAppNotReady" }}
        - alert: DaprProxyDown
          expr: count by (namespace, app_id) (up{job=~".+/dapr-shared-instances"} == 0)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"Prometheus cannot scrape the proxy in {{ $value }} replicas of the shared instance of {{ $labels.namespace }}/{{ $labels.app_id }}"` }}
            description: The proxy is crashing or unreachable. The app cannot use a replica whose proxy is down.
            {{ include "trilby.runbook" "DaprProxyDown" }}
        # daprd's service invocation metrics omit calls that fail in name resolution or on connect.
        # The metrics of its API servers include them. The ratio is per API, so that many successful
        # state calls do not hide failing invocations.
        - alert: DaprCallsFailing
          expr: |-
            {{- include "trilby.apiCallRate" (list `, status=~"5.."` `, grpc_server_status=~"Unknown|Internal|Unavailable|DeadlineExceeded|DataLoss"`) | nindent 12 }}
            /
            {{- include "trilby.apiCallRate" (list "" "") | nindent 12 }}
            > 0.05
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"{{ $value | humanizePercentage }} of the calls of {{ $labels.namespace }}/{{ $labels.app_id }} are failing{{ with $labels.api }} ({{ . }}){{ end }}"` }}
            description: daprd returns server errors to the app. The called app or Component is failing or unreachable.
            {{ include "trilby.runbook" "DaprCallsFailing" }}
        # The counter first appears with the value 1, which `increase` does not count.
        - alert: DaprComponentInitFailing
          expr: |-
            sum by (namespace, app_id, componentName) (
              (dapr_runtime_component_init_fail_total unless dapr_runtime_component_init_fail_total offset 30m)
              or increase(dapr_runtime_component_init_fail_total[30m])
            ) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: {{ `"Component {{ $labels.componentName }} failed to initialize in {{ $labels.namespace }}/{{ $labels.app_id }}"` }}
            description: The app runs without the Component. The log of daprd has the cause.
            {{ include "trilby.runbook" "DaprComponentInitFailing" }}
        - alert: DaprDeliveriesFailing
          expr: |-
            sum by (namespace, app_id, component, topic) (rate(dapr_component_pubsub_ingress_count{process_status!="success"}[5m]))
            /
            sum by (namespace, app_id, component, topic) (rate(dapr_component_pubsub_ingress_count[5m]))
            > 0.05
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"{{ $value | humanizePercentage }} of the deliveries of topic {{ $labels.topic }} to {{ $labels.namespace }}/{{ $labels.app_id }} are failing"` }}
            description: The app is unreachable, or asks daprd to retry or drop the messages. Check the logs of the app.
            {{ include "trilby.runbook" "DaprDeliveriesFailing" }}
{{- end }}
{{- end }}
