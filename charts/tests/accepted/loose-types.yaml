enabled: true
dapr_dashboard: {enabled: false}
global:
  ha: {enabled: "true", replicaCount: "3"}
  prometheus: {port: "9191"}
  tolerations: {}
  nodeSelector: null
dapr_scheduler: {ha: true, extraEnvVars: null}
dapr_sentry: {resources: [], readinessProbe: {enabled: true, periodSeconds: "2"}}
