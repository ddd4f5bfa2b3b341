# PodMonitors, alerts and Grafana dashboards.
global:
  prometheus: {port: 9191, appAlerts: {enabled: true}, podMonitor: {enabled: true, labels: {release: prometheus}, interval: 30s}}
  grafana: {dashboards: {enabled: true, labels: {grafana_dashboard: "1"}}}
dapr_operator: {alerts: {enabled: true}}
dapr_placement: {alerts: {enabled: true}}
dapr_scheduler: {alerts: {enabled: true}}
dapr_sentry: {alerts: {enabled: true}}
dapr_sidecar_injector: {alerts: {enabled: true}}
