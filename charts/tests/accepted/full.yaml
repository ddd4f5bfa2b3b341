# Optional values that add objects or fields to the output.
global:
  registry: registry.example/trilby
  labels: {team: platform}
  runAsUser: 2000
  runAsGroup: 2000
  nodeSelector: {pool: system, tier: "1"}
  tolerations: [{key: system, operator: Exists}]
  reminders: {serviceName: reminders, serviceAddress: "reminders:50007"}
  extraVolumes: {sentry: [{name: keys, emptyDir: {}}]}
  extraVolumeMounts: {sentry: [{name: keys, mountPath: /keys}]}
  extraContainers:
    operator: [{name: log-collector, image: "example/collector:1", ports: [{containerPort: 24224}]}]
    injector: [{name: proxy, image: "example/proxy:1"}]
  initContainers:
    placement: [{name: wait, image: "example/wait:1", command: [wait]}]
    sentry: [{name: wait, image: "example/wait:1"}]
dapr_rbac:
  serviceAccount:
    sentry: {annotations: {role: arn}}
dapr_sentry:
  alerts: {enabled: true, labels: {release: prometheus}}
  rotation: {enabled: false, rootLifetime: 1000h, interval: 100h, restarts: true, suppliedCA: true}
  nodeSelector: {tier: "2"}
  priorityClassName: high
  service: {type: NodePort, annotations: {"123": 456, prometheus.io/scrape: "false"}}
dapr_operator:
  watchInterval: once
  canary: {enabled: true}
  resourceStatus: {strictReadiness: true}
  watchNamespace: apps
  serviceReconciler: {enabled: false}
  ports: {port: 80, targetPort: 6501}
  webhookService: {annotations: {mesh: "off"}}
  tolerations: [{key: operator, operator: Exists}]
  resources: {requests: {cpu: 100m}, limits: {memory: 256Mi}}
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: dapr-operator}}}
dapr_placement:
  metadataEnabled: true
  scaleZero: true
  affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: []}}
  statefulsetAnnotations: {dapr.io/control-plane: other, note: kept}
  extraEnvVars: {RUST_BACKTRACE: 1}
dapr_sidecar_injector:
  image: {name: daprd}
  sidecarRunAsUser: 1000
  sidecarRunAsGroup: 1000
  sidecarDropALLCapabilities: true
  nativeSidecar: true
  shutdownDelaySeconds: 25
  sidecarDefaults: {dapr.io/log-level: debug, dapr.io/env: "A=1,B=x\"y"}
  hostNetwork: true
  healthzPort: 8081
  allowedServiceAccounts: "ci:deployer,team-*:*"
  namespaceSelector:
    matchLabels: {dapr: "on"}
    matchExpressions: [{key: tier, operator: Exists}]
  objectSelector: {matchLabels: {mesh: dapr}}
  extraEnvVars: {OTEL_RESOURCE_ATTRIBUTES: "a=b,c=d", KUBE_CLUSTER_DOMAIN: other.local}
