# Every value of the chart with its default. Subchart values live under the subchart's name.
# values.schema.json refuses unknown names and wrong types.

global:
  # An image name without a slash becomes registry/name:tag; one with a slash is used as it stands.
  registry: ghcr.io/trilby-dev
  # Also the label app.kubernetes.io/version of every object. The dapr CLI reads the control plane's version from it.
  tag: 1.18.2-trilby.2
  imagePullPolicy: IfNotPresent
  # A string, a list of strings, or a list of {name: ...}.
  imagePullSecrets: ""

  # The cluster's DNS suffix, with its leading dot: of sentry's address and of the addresses that sidecars are given.
  dnsSuffix: .cluster.local
  logAsJson: false

  # For all pods of the control plane; each service can add its own (nodeSelector, tolerations, priorityClassName).
  nodeSelector: {}
  tolerations: []
  # system-cluster-critical or system-node-critical also makes the ResourceQuota that some clusters demand for them.
  priorityClassName: ""
  # Required node affinity on kubernetes.io/os and, if set, kubernetes.io/arch.
  daprControlPlaneOs: linux
  daprControlPlaneArch: ""

  # Every container runs with a read-only root, without capabilities and without privilege escalation.
  seccompProfile: RuntimeDefault
  # "" leaves the choice to the platform (OpenShift assigns its own range; there also dapr_placement.fsGroup=null).
  runAsUser: 65532
  runAsGroup: 65532

  # Services: SingleStack, PreferDualStack, RequireDualStack; empty is the cluster's default.
  ipFamilyPolicy: ""
  ipFamilies: []

  # Added to pods (never to selectors).
  labels: {}
  # Labels of every object; values are evaluated as templates in the subchart's scope.
  k8sLabels:
    app.kubernetes.io/name: "{{ .Release.Name }}"
    app.kubernetes.io/version: "{{ .Values.global.tag }}"
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/managed-by: "{{ .Release.Service }}"
    app.kubernetes.io/component: "{{ .Values.component }}"

  # A name for a control plane beside another one, in a namespace of its own. It serves namespaces with the label
  # trilby.dev/revision of this name; the one without a revision serves those without the label (docs/guides/revisions.md).
  revision: ""

  rbac:
    # Roles in the release namespace instead of ClusterRoles where Kubernetes allows it; see the README for the limits.
    namespaced: false

  networkPolicy:
    # Creates an ingress NetworkPolicy for each control plane service (docs/guides/install.md#network-policies). The lists below contain NetworkPolicy peers.
    enabled: false
    # Peers that may connect to the gRPC ports of the operator, sentry, placement and the scheduler. The default is all pods in the cluster.
    sidecars: [{namespaceSelector: {}}]
    # Source addresses of the Kubernetes API server, such as [{ipBlock: {cidr: 10.0.0.0/28}}]. If empty, the webhook ports accept all sources.
    apiServer: []
    # Peers that may read metrics, in addition to the console and the API server.
    monitoring: []

  ha:
    # Operator, sentry and injector with replicaCount pods, spread and with disruption budgets.
    enabled: false
    replicaCount: 3
    topologyKey: topology.kubernetes.io/zone
    podAntiAffinityPolicy: preferredDuringSchedulingIgnoredDuringExecution
    disruption:
      # Used instead of maximumUnavailable when set.
      minimumAvailable: ""
      maximumUnavailable: 25%

  prometheus:
    # The port of metrics, and the annotations by which Prometheus finds it.
    enabled: true
    port: 9090
    # PodMonitors (of the Prometheus operator) for all services and for shared instances; the labels by which Prometheus finds it. Alerts are per service.
    podMonitor: {enabled: false, labels: {}, interval: ""}
  grafana:
    # A ConfigMap with a board for each service; the labels by which Grafana's sidecar finds them.
    dashboards: {enabled: false, labels: {grafana_dashboard: "1"}}

  mtls:
    # mTLS between sidecars. The control plane itself always uses TLS.
    enabled: true
    workloadCertTTL: 24h
    allowedClockSkew: 15m
    controlPlaneTrustDomain: cluster.local
    # Mounts the bound token with which a service proves itself to sentry.
    mountSentryVolume: true
    # Empty: the Service dapr-sentry of the release namespace.
    sentryAddress: ""

  actors:
    enabled: true
    serviceName: placement
    # name:port, needed when serviceName is not placement.
    serviceAddress: ""
  reminders:
    serviceName: ""
    # name:port, needed with serviceName.
    serviceAddress: ""
  scheduler:
    # Without it there are no jobs, reminders and workflows.
    enabled: true
    # Dapr 1.19 can move placement into its scheduler. Here it is a service of its own: true is refused.
    placement: {enabled: false}

  sharedInstances:
    # Runs one daprd for all pods of an app where trilby.dev/mode asks for it (docs/concepts/shared-instances.md, dapr_shared). While it is off such pods are refused.
    # It needs wide rights: who may use its account may run pods in every namespace.
    enabled: false
    # trilby.dev/mode where neither a pod nor its namespace says: sidecar, shared-deployment or shared-daemonset.
    defaultMode: sidecar

  # Names of the files in the issuer's Secret, for example tls.crt and tls.key: ca, cert, key.
  issuerFilenames: {}

  argoRolloutServiceReconciler:
    enabled: false
  operator:
    watchdogCanPatchPodLabels: false

  # Each keyed by service: sentry, placement, operator, injector, scheduler, sharedInstances.
  extraVolumes: {}
  extraVolumeMounts: {}
  # Rendered after the service's own container.
  extraContainers: {}
  initContainers: {}

dapr_rbac:
  component: rbac
  # Lets the default service account of one namespace read every Secret there, for apps that use the kubernetes secret store.
  # On in Dapr's chart; off here, since it is a right that few need.
  secretReader:
    enabled: false
    namespace: default
  # A ValidatingAdmissionPolicy that lets the injector and the operator change only the caBundle of their webhooks. Requires Kubernetes 1.30; omitted on older clusters.
  webhookPolicy: {enabled: true}
  serviceAccount:
    injector: {annotations: {}}
    operator: {annotations: {}}
    placement: {annotations: {}}
    scheduler: {annotations: {}}
    sentry: {annotations: {}}
    sharedInstances: {annotations: {}}

dapr_config:
  component: config
  dapr_config_chart_included: true
  dapr_default_system_config_name: daprsystem

dapr_sentry:
  component: sentry
  logLevel: info
  image: {name: sentry}
  replicaCount: 1
  mode: kubernetes
  ports: {protocol: TCP, port: 443, targetPort: 50001}
  tls:
    # PEM texts, all three or none. With none sentry makes a bundle of its own. They stay in Helm's release Secret.
    issuer: {certPEM: "", keyPEM: ""}
    root: {certPEM: ""}
  rotation:
    # Whether authorities that sentry made follow each other by age.
    enabled: true
    # How long a root lives, and how long an authority signs before the next takes over; at most half of that.
    rootLifetime: 8760h
    interval: 2920h
    # Whether sentry may restart workloads whose sidecars know no root that lasts, where the namespace says when: trilby.dev/restart-window.
    restarts: false
  # A PrometheusRule (of the Prometheus operator) that warns before certificates end; the labels by which Prometheus finds it.
  alerts: {enabled: false, labels: {}}
  jwt:
    enabled: false
    keyFilename: ""
    jwksFilename: ""
    issuer: ""
    signingAlgorithm: ""
    keyID: ""
  oidc:
    enabled: false
    # The Service's port; the process listens on 9080.
    server: {port: 9080}
    jwksURI: ""
    pathPrefix: ""
    allowedHosts: []
    tls: {enabled: true, certFile: "", keyFile: ""}
  # Appended last.
  extraArgs: []
  extraEnvVars: {}
  # Suggested: requests {cpu: 100m, memory: 16Mi}, limits {memory: 64Mi}.
  resources: {}
  runAsNonRoot: true
  deploymentAnnotations: {}
  service: {type: ClusterIP, annotations: {}}
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  # Replaces the computed affinity.
  affinity: {}
  topologySpreadConstraints: []

dapr_operator:
  component: operator
  logLevel: info
  image: {name: operator}
  replicaCount: 1
  # How often annotated pods without a sidecar are evicted, so that their replacements get one: "0" (never), once, or a duration. An Event tells of them in any case.
  watchInterval: "0"
  maxPodRestartsPerMinute: 20
  # Restricts every watch to one namespace; with global.rbac.namespaced the release namespace is the default.
  watchNamespace: ""
  serviceReconciler: {enabled: true}
  # Conditions on resources, and Events when they change for the worse; Events about mistakes in pod templates, and pods without a sidecar.
  resourceStatus: {enabled: true}
  # A warning, or a refusal where daprd would fail to start, when a resource is written. Never in the way while the operator is away.
  resourceValidation: {enabled: true}
  # Brings the definitions of Dapr's kinds up to this release; Helm itself only ever creates them.
  crdUpdates: {enabled: true}
  # A PrometheusRule (of the Prometheus operator) that warns when a Service is fought over; the labels by which Prometheus finds it.
  alerts: {enabled: false, labels: {}}
  ports: {protocol: TCP, port: 443, targetPort: 6500}
  apiService: {type: ClusterIP, annotations: {}}
  webhookService: {type: ClusterIP, annotations: {}}
  extraEnvVars: {}
  # Suggested: requests {cpu: 100m, memory: 32Mi}, limits {memory: 256Mi}; memory grows with pods and resources.
  resources: {}
  runAsNonRoot: true
  deploymentAnnotations: {}
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  affinity: {}
  topologySpreadConstraints: []

# Of global.sharedInstances.enabled.
dapr_shared:
  component: shared-instances
  logLevel: info
  image: {name: shared-instances}
  # What stands between a shared daprd, the apps that call it, and the app that it calls.
  proxyImage: {name: proxy}
  networkPolicy:
    # A NetworkPolicy for each instance: its API is for the pods that use it, and the rest for these peers.
    # false leaves it to you who may connect.
    enabled: true
    # Peers that may invoke the app on daprd's mTLS port, 50002. The default is Dapr pods in the same namespace.
    # Any user who can annotate a workload can open this port to these peers, even in a default-deny namespace.
    callers: [{podSelector: {matchExpressions: [{key: dapr.io/app-id, operator: Exists}]}}]
    # Peers that may read metrics on ports 9090, 9091 and 3511, such as Prometheus, KEDA and the console. The default is none.
    monitoring: []
  replicaCount: 1
  extraEnvVars: {}
  # Suggested: requests {cpu: 100m, memory: 32Mi}, limits {memory: 256Mi}; memory grows with workloads that use Dapr.
  resources: {}
  runAsNonRoot: true
  deploymentAnnotations: {}
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  affinity: {}
  topologySpreadConstraints: []

dapr_placement:
  component: placement
  logLevel: info
  image: {name: placement}
  # Three replicas, as global.ha.enabled brings them too; replicaCount may say another odd number.
  ha: false
  replicaCount: null
  scaleZero: false
  ports: {protocol: TCP, apiPort: 50005, raftRPCPort: 8201}
  maxActorApiLevel: 10
  minActorApiLevel: 0
  # 1s to 10s each.
  keepAliveTime: 2s
  keepAliveTimeout: 3s
  disseminateTimeout: 8s
  disseminateCoalesceWindow: 0s
  # How long the actors of an unreachable sidecar stay assigned to it, unless it is proved to be gone. Longer is safer against actors that run twice; shorter restores the actors of a lost node sooner; 0s moves them at once, as Dapr does (docs/guides/high-availability.md).
  unreachableHostTimeout: 2m
  replicationFactor: 100
  # /placement/state on the health port: which sidecars host which actor types. Once there are several namespaces, only for the bearer token in key token of the Secret.
  metadataEnabled: false
  metadataTokenSecret: ""
  # A PrometheusRule (of the Prometheus operator) that warns when no replica leads, or a table gets too large; the labels by which Prometheus finds it.
  alerts: {enabled: false, labels: {}}
  fsGroup: 65532
  extraEnvVars: {}
  # Suggested: requests {cpu: 100m, memory: 16Mi}, limits {memory: 128Mi}; memory grows with actor hosts.
  resources: {}
  runAsNonRoot: true
  statefulsetAnnotations: {}
  service: {annotations: {}}
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  affinity: {}
  topologySpreadConstraints: []

# Jobs, reminders and workflows, in an etcd that each replica starts (docs/concepts/scheduler.md).
dapr_scheduler:
  component: scheduler
  logLevel: info
  image: {name: scheduler}
  # 1, 3 or 5, independent of global.ha. It can be changed on a running release (docs/concepts/scheduler.md#scaling).
  replicaCount: 3
  # Of Services and containers; the process always uses 2379 and 2380.
  ports: {protocol: TCP, etcdGRPCClientPort: 2379, etcdGRPCPeerPort: 2380}
  cluster:
    etcdDataDirPath: /var/run/data/dapr-scheduler
    # Of a disk claim. Kubernetes refuses another size, class or kind of storage for a StatefulSet that exists: take over what it has.
    storageClassName: ""
    storageSize: 16Gi
    # Keep jobs in memory, up to storageSize, instead of on volumes. All jobs are lost if a majority of the pods is deleted at once.
    inMemoryStorage: false
  etcdSpaceQuota: 9.2E
  # Most bytes that the jobs and reminders of a namespace take, such as 4Gi; 1Gi when empty.
  namespaceSpaceQuota: ""
  # Maximum size of all jobs above 64 KiB in one namespace; 64Mi when empty.
  namespaceLargeJobQuota: ""
  # Maximum bytes per second that one namespace writes; 2Mi when empty.
  namespaceWriteRate: ""
  # Maximum bytes per second that one namespace gets or lists; 16Mi when empty.
  namespaceReadRate: ""
  # Maximum size of the responses that a replica holds for one namespace; 32Mi when empty.
  namespaceResponseQuota: ""
  # Maximum size of the unacknowledged jobs of one namespace on a replica; 64Mi when empty.
  namespaceInFlightQuota: ""
  etcdCompactionMode: revision
  etcdCompactionRetention: "10000"
  # etcd keeps this many writes in memory, plus 5,000. A higher value weakens the limit on its memory.
  etcdSnapshotCount: 1000
  etcdMaxSnapshots: 10
  etcdMaxWals: 5
  etcdBackendBatchLimit: 10000
  etcdBackendBatchInterval: 100ms
  etcdMaxTxnOps: 10000
  etcdDefragThresholdMB: 100
  etcdInitialElectionTickAdvance: false
  etcdMetrics: basic
  # false: jobs are kept in an etcd of yours, at the endpoints.
  etcdEmbed: true
  etcdClientEndpoints: []
  etcdClientUsername: ""
  # As in Dapr's chart, every user who can read the scheduler's pods can read this password. Prefer etcdClientPasswordSecret.
  etcdClientPassword: ""
  # Name of an existing Secret with the key password. Takes precedence over etcdClientPassword. Restart the scheduler after changing the Secret.
  etcdClientPasswordSecret: ""
  # A Secret with ca.crt, tls.crt and tls.key, for endpoints that are https.
  etcdClientTLSSecret: ""
  # How many jobs each replica hands out at a time.
  workers: 2048
  # Store concurrent jobs in one etcd transaction. Set this to false before you go back to Dapr (docs/concepts/scheduler.md).
  groupCommit: true
  # Address and port at which sidecars reach the replicas from outside of the cluster.
  overrideBroadcastHostPort: ""
  extraEnvVars: {}
  resources: {}
  # fsGroup null leaves the choice to the platform (OpenShift).
  securityContext: {runAsNonRoot: true, fsGroup: 65532}
  statefulsetAnnotations: {}
  service: {annotations: {}}
  # A PrometheusRule (of the Prometheus operator) that warns when nothing is delivered; the labels by which Prometheus finds it.
  alerts: {enabled: false, labels: {}}
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  affinity: {}
  topologySpreadConstraints: []

dapr_sidecar_injector:
  enabled: true
  component: sidecar-injector
  logLevel: info
  # The sidecar's image: a full reference by default, so that global.registry and global.tag don't move it.
  image: {name: "ghcr.io/dapr/daprd:1.18.9"}
  # The injector's own image.
  injectorImage: {name: injector}
  replicaCount: 1
  # Fail refuses annotated pods while no injector answers; Ignore lets them start without a sidecar.
  webhookFailurePolicy: Fail
  # More conditions on the webhook, in the selector syntax of Kubernetes. kube-system and the release namespace are exempt anyway.
  namespaceSelector: {}
  objectSelector: {}
  sidecarImagePullPolicy: IfNotPresent
  sidecarRunAsNonRoot: true
  sidecarRunAsUser: null
  sidecarRunAsGroup: null
  sidecarReadOnlyRootFilesystem: true
  sidecarDropALLCapabilities: true
  enableK8sDownwardAPIs: false
  # FallbackToLogsOnError copies the last log lines of a failed daprd into the pod status, where every user who can read pods sees them. File disables that.
  sidecarTerminationMessagePolicy: FallbackToLogsOnError
  # Service accounts that may create annotated pods besides the cluster's own controllers: ns:name, globs, comma-separated.
  allowedServiceAccounts: ""
  # Deprecated, same syntax.
  allowedServiceAccountsPrefixNames: ""
  # Empty: global.dnsSuffix without its dot.
  kubeClusterDomain: ""
  # JSON list of tolerations; pods with one of them get an explicit command, because virtual nodes lose the image's entrypoint.
  ignoreEntrypointTolerations: >-
    [{"effect":"NoSchedule","key":"alibabacloud.com/eci"},{"effect":"NoSchedule","key":"azure.com/aci"},{"effect":"NoSchedule","key":"aws"},{"effect":"NoSchedule","key":"huawei.com/cci"}]
  # daprd as restartable init container (Kubernetes 1.29 or newer) in all pods; the annotation dapr.io/enable-native-sidecar decides otherwise.
  nativeSidecar: false
  # The same in pods of Jobs and CronJobs alone, so that they complete. Before Kubernetes 1.29 it is off.
  nativeSidecarInJobs: true
  # How long the containers of a pod with a sidecar go on after the pod was deleted; daprd goes a second sooner. 0 for no delay.
  # In pods of StatefulSets and DaemonSets 5 s at most, since their successors wait for them.
  # Sidecars remember the addresses of others for 20 s, and may learn them from a DNS that remembers them too.
  # Pods with a preStop hook or the annotation dapr.io/block-shutdown-duration decide themselves. Before Kubernetes 1.30 there is none.
  shutdownDelaySeconds: 25
  # Annotations that hold where neither the pod nor its namespace has them, such as {dapr.io/log-level: debug}.
  sidecarDefaults: {}
  hostNetwork: false
  healthzPort: 8080
  # A PrometheusRule (of the Prometheus operator) that warns when pods have no sidecar; the labels by which Prometheus finds it.
  alerts: {enabled: false, labels: {}}
  extraEnvVars: {}
  # Suggested: requests {cpu: 100m, memory: 16Mi}, limits {memory: 64Mi}.
  resources: {}
  runAsNonRoot: true
  deploymentAnnotations: {}
  service: {type: ClusterIP, annotations: {}}
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  affinity: {}
  topologySpreadConstraints: []
