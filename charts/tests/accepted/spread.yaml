# Per-service scheduling constraints and resources.
global: {ha: {enabled: true}, scheduler: {enabled: true}, priorityClassName: system-node-critical}
dapr_operator: &place
  nodeSelector: {pool: control}
  tolerations: [{key: control, operator: Exists, effect: NoSchedule}]
  priorityClassName: system-cluster-critical
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: In, values: [control]}]}]}}}
  topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {dapr: control}}}]
  resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 64Mi}}
dapr_sentry: *place
dapr_placement: *place
dapr_scheduler: *place
dapr_sidecar_injector: *place
