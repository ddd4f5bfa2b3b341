# Default values of the chart. The values of each subchart are under the subchart's name.
# values.schema.json rejects wrong types. docs/reference/values.md is generated from the comments in
# this file.

# Values that apply to all control plane services.
global:
  # Registry of the control plane images. An image name without a slash expands to
  # `registry/name:tag`. An image name that contains a slash is used unchanged.
  registry: ghcr.io/trilby-dev
  # Tag of the control plane images. It also sets the `app.kubernetes.io/version` label on every
  # object. The `dapr` CLI reads the control plane version from this tag. The chart rejects a Dapr
  # version without `trilby`, such as `1.18.2`.
  tag: 1.18.12-trilby.1
  # Image pull policy of the control plane containers: `Always`, `IfNotPresent` or `Never`.
  imagePullPolicy: IfNotPresent
  # Secrets for pulling the control plane images: one name, a list of names, or a list of
  # `{name: ...}` objects.
  imagePullSecrets: ""

  # Reject values that have no effect, such as misspelled names. If false, Helm's notes list them.
  strictValues: false

  # DNS suffix of the cluster, including the leading dot. It is used in sentry's address and in the
  # control plane addresses that sidecars receive.
  dnsSuffix: .cluster.local
  # Write control plane logs as JSON instead of text.
  logAsJson: false

  # Node selector for all control plane pods. It is merged with the `nodeSelector` of each service.
  nodeSelector: {}
  # Tolerations for all control plane pods. The `tolerations` of each service are appended to them.
  tolerations: []
  # PriorityClass of all control plane pods, unless a service sets its own `priorityClassName`. If any
  # service has `system-cluster-critical` or `system-node-critical`, the chart also creates the
  # ResourceQuota that some clusters require for these classes.
  priorityClassName: ""
  # Operating system of the nodes that run the control plane, set as a required node affinity on
  # `kubernetes.io/os`. Only `linux` is supported.
  daprControlPlaneOs: linux
  # CPU architecture of the nodes that run the control plane, such as `amd64`, set as a required
  # node affinity on `kubernetes.io/arch`. If empty, any architecture is allowed.
  daprControlPlaneArch: ""

  # Seccomp profile type of the control plane containers: `RuntimeDefault`, `Unconfined`, or empty
  # to set none. The containers always run with a read-only root filesystem, no capabilities and no
  # privilege escalation.
  seccompProfile: RuntimeDefault
  # User ID of the control plane containers. If empty, the platform assigns one, as OpenShift does,
  # or the images run as user 65532.
  runAsUser: ""
  # Group ID of the control plane containers. If empty, the platform assigns one, or the images run
  # as group 65532.
  runAsGroup: ""

  # IP family policy of the control plane Services: `SingleStack`, `PreferDualStack` or
  # `RequireDualStack`. If empty, the cluster default applies.
  ipFamilyPolicy: ""
  # IP families of the control plane Services, such as `[IPv6, IPv4]`. If empty, the cluster default
  # applies. Kubernetes does not allow the first entry to change on an existing Service.
  ipFamilies: []

  # Extra labels for the control plane pods. They are never added to selectors.
  labels: {}
  # Labels for every object that the chart creates. Each label value is evaluated as a Helm template
  # in the scope of the subchart that creates the object.
  k8sLabels:
    # Application name label. The default is the name of the Helm release.
    app.kubernetes.io/name: "{{ .Release.Name }}"
    # Version label. The default is the tag of the control plane images.
    app.kubernetes.io/version: "{{ .Values.global.tag }}"
    # Label that marks the objects as part of Dapr.
    app.kubernetes.io/part-of: dapr
    # Label that names the tool that manages the objects.
    app.kubernetes.io/managed-by: "{{ .Release.Service }}"
    # Component label. The default is the `component` value of each subchart.
    app.kubernetes.io/component: "{{ .Values.component }}"

  # Revision name, for running a second control plane in a separate namespace. A control plane with
  # a revision serves the namespaces whose `trilby.dev/revision` label has this value. The control
  # plane without a revision serves the namespaces that lack the label. See
  # docs/guides/revisions.md.
  revision: ""

  rbac:
    # Use Roles in the release namespace instead of ClusterRoles wherever Kubernetes allows it. The
    # control plane then serves only that namespace. The chart's README lists the limitations.
    namespaced: false

  networkPolicy:
    # Create an ingress NetworkPolicy for each control plane service. See
    # docs/guides/control-plane-policies.md.
    enabled: false
    # NetworkPolicy peers that may connect to the gRPC ports of the operator, sentry, placement and
    # the scheduler. The default allows all pods in the cluster.
    sidecars: [{namespaceSelector: {}}]
    # NetworkPolicy peers that match the source addresses of the Kubernetes API server, such as
    # `[{ipBlock: {cidr: 10.0.0.0/28}}]`. If empty, the webhook ports accept all sources.
    apiServer: []
    # NetworkPolicy peers that may read the control plane's metrics, in addition to the console and
    # the API server.
    monitoring: []

  ha:
    # Run the control plane in high availability (HA) mode, with pod anti-affinity and
    # PodDisruptionBudgets. Each Deployment gets `global.ha.replicaCount` replicas. Placement and
    # the scheduler have three replicas and a budget in either mode.
    enabled: false
    # Number of replicas in HA mode for the operator, sentry, the injector and the shared instances
    # controller. It overrides the `replicaCount` of these services. `""` leaves the numbers to
    # autoscalers.
    replicaCount: 3
    # Node label that pod anti-affinity uses to spread the replicas of a service. The replicas
    # also prefer different nodes.
    topologyKey: topology.kubernetes.io/zone
    # Type of pod anti-affinity between the replicas of a service:
    # `preferredDuringSchedulingIgnoredDuringExecution` or
    # `requiredDuringSchedulingIgnoredDuringExecution`.
    podAntiAffinityPolicy: preferredDuringSchedulingIgnoredDuringExecution
    disruption:
      # Sets `minAvailable` in each PodDisruptionBudget, as a number of pods or a percentage. If
      # set, `maximumUnavailable` is ignored.
      minimumAvailable: ""
      # Sets `maxUnavailable` in each PodDisruptionBudget, as a number of pods or a percentage.
      maximumUnavailable: 25%

  prometheus:
    # Serve Prometheus metrics from each control plane service, and add the `prometheus.io` scrape
    # annotations to its pods and Services.
    enabled: true
    # Port on which each control plane service serves metrics.
    port: 9090
    podMonitor:
      # Create Prometheus Operator PodMonitors for the control plane, sidecars and shared instances.
      # Alerts are enabled separately, with `appAlerts` and the `alerts` value of each service.
      enabled: false
      # Labels for the PodMonitors. They must match the PodMonitor selector of your Prometheus.
      labels: {}
      # Scrape interval, such as `30s`. If empty, the interval of your Prometheus applies.
      interval: ""
      # Also scrape daprd, in sidecars and in shared instances.
      sidecars: true
      # Maximum number of samples in one scrape of a daprd or a proxy. Prometheus discards a scrape
      # that exceeds the limit. 0 disables the limit.
      sampleLimit: 20000
    # Create a PrometheusRule (Prometheus Operator) that alerts when sidecars, shared instances,
    # their apps or their controller are down, or when calls, Components or message deliveries fail.
    # Set `labels` to match the rule selector of your Prometheus.
    appAlerts: {enabled: false, labels: {}}
  grafana:
    # Create one ConfigMap for each of the chart's Grafana dashboards. Set `labels` to the labels
    # that Grafana's dashboard sidecar watches.
    dashboards: {enabled: false, labels: {grafana_dashboard: "1"}}

  mtls:
    # Use mutual TLS (mTLS) between sidecars. The control plane always uses TLS, regardless of this
    # value.
    enabled: true
    # Lifetime of the workload certificates that sentry issues.
    workloadCertTTL: 24h
    # Clock difference between hosts that the validity period of certificates allows for.
    allowedClockSkew: 15m
    # SPIFFE trust domain of the control plane.
    controlPlaneTrustDomain: cluster.local
    # Mount the projected service account token that control plane services use to authenticate to
    # sentry.
    mountSentryVolume: true
    # Address of sentry, as `host:port`. If empty, the `dapr-sentry` Service in the release
    # namespace is used.
    sentryAddress: ""

  actors:
    # Enable actors. If false, placement is not installed and sidecars get no actor service address.
    enabled: true
    # Name of the service that sidecars use for actor placement. With any name other than
    # `placement`, the chart does not install placement and requires `global.actors.serviceAddress`.
    serviceName: placement
    # Actor placement Service in the release namespace, as `name:port`. Required if
    # `global.actors.serviceName` is not `placement`.
    serviceAddress: ""
    # Time for which actors stay assigned to an unreachable sidecar, unless its lease lasts longer.
    # If `null`, the time is 30 seconds. `0s` moves the actors immediately, as Dapr does, so that an
    # actor can run twice. Any other value also makes `trilby.dev/tcp-keepalive` the default, which
    # protects sidecars without a lease. See docs/guides/actor-failover.md.
    unreachableHostTimeout: null
  reminders:
    # Name of a custom service that sidecars use for actor reminders. If empty, sidecars use their
    # default.
    serviceName: ""
    # Custom reminders Service in the release namespace, as `name:port`. Required if
    # `global.reminders.serviceName` is set.
    serviceAddress: ""
  scheduler:
    # Install the scheduler. Jobs, actor reminders and workflows do not work without it.
    enabled: true
    # Dapr 1.19 uses this value to serve placement from its scheduler. Trilby runs placement as a
    # separate service, so the chart rejects `enabled: true`.
    placement: {enabled: false}

  serviceMesh:
    # Keep the control plane's pods out of Istio and Linkerd, even if their namespace is in the
    # mesh. See docs/guides/service-meshes.md.
    excludeControlPlane: true
    # Adapt the NetworkPolicies of shared instances and of the control plane to Istio's ambient
    # mode. The policies then admit the mesh's tunnel port (15008) and its probe addresses.
    ambient: false

  sidecarRollouts:
    # Restart workloads automatically when the sidecar image changes, with a canary and automatic
    # rollback. Also restart workloads whose root certificates expire soon.
    # You must also set `dapr_sidecar_injector.shutdownDelaySeconds`. See
    # docs/guides/sidecar-rollouts.md.
    enabled: false
    # Maintenance window of namespaces without the `trilby.dev/restart-window` annotation: `always`,
    # `never`, or a value such as `Sat,Sun 22:00-03:00 Europe/Berlin`.
    window: always
    # Sidecar image that your workloads run now. Set it if one Helm upgrade both enables rollouts and
    # changes the image. Otherwise, that first rollout cannot hold workloads at their image.
    previousImage: ""
    # Maximum number of workloads that restart at the same time, from 1 to 100. One namespace gets
    # at most half of them. If `null`, the limit is 2% of all workloads, but at least 10.
    maxConcurrentRestarts: null
    # Time for which a workload must stay healthy after its pods are replaced.
    soakTime: 1m
    # Time after which a restart fails if Kubernetes has created no further pod. It must be longer
    # than the startup time of your slowest app.
    progressDeadline: 5m

  sharedInstances:
    # Enable shared instances, where the pods of an app share daprd instead of each running a
    # sidecar. Apps opt in with the `trilby.dev/mode` annotation. If false, pods that request a
    # shared mode are rejected. Admission policies confine the controller to the objects of
    # instances. See `dapr_shared` and docs/concepts/shared-instances.md.
    enabled: true
    # Enable API keys, with which clients outside an app's pods use its shared instance. The
    # controller may then also create a Secret of any name. If false, ApiKeys are rejected.
    apiKeys: false
    # Mode to use if neither a pod nor its namespace has the `trilby.dev/mode` annotation:
    # `sidecar`, `shared-deployment` or `shared-daemonset`.
    defaultMode: sidecar
    # Image of the proxy that runs next to each shared daprd, and as the relay in each
    # bound pod. A name without a slash uses `global.registry` and `global.tag`.
    proxyImage: {name: proxy}

  # Keys of the `dapr-trust-bundle` Secret from which sentry reads the root certificates (`ca`), the
  # issuer certificate (`cert`) and the issuer key (`key`). For cert-manager, use
  # `{ca: ca.crt, cert: tls.crt, key: tls.key}`.
  issuerFilenames: {}

  argoRolloutServiceReconciler:
    # Let the operator create Dapr Services for Argo Rollouts, in addition to Deployments,
    # StatefulSets and DaemonSets.
    enabled: false
  operator:
    # Let the operator's watchdog label pods that have a sidecar, so that it does not check them
    # again. This grants the operator permission to patch pods.
    watchdogCanPatchPodLabels: false

  # Extra volumes for the control plane pods, as one list per service. The keys are `sentry`,
  # `placement`, `operator`, `injector`, `scheduler`, `schedulerBackups` and `sharedInstances`.
  extraVolumes: {}
  # Extra volume mounts for the main container of the control plane pods, as one list per service.
  # The keys are the same as in `global.extraVolumes`.
  extraVolumeMounts: {}
  # Extra containers for the control plane pods, as one list per service. They are placed after the
  # main container. The keys are the same as in `global.extraVolumes`.
  extraContainers: {}
  # Init containers for the control plane pods, as one list per service. The keys are the same as in
  # `global.extraVolumes`.
  initContainers: {}

# Service accounts and RBAC permissions of the control plane.
dapr_rbac:
  # Value of the `app.kubernetes.io/component` label on the RBAC objects.
  component: rbac
  secretReader:
    # Allow the `default` service account of one namespace to read every Secret in that namespace,
    # for apps that use the `kubernetes` secret store. Dapr's chart enables this by default. This
    # chart does not, because few apps need the permission.
    enabled: false
    # Namespace whose `default` service account may read Secrets if `dapr_rbac.secretReader.enabled`
    # is true.
    namespace: default
  # Create ValidatingAdmissionPolicies that limit the patches of the injector, the operator and sentry
  # to the fields that they need. Without them, sentry sets no pod condition, and the injector does
  # not end the back-off of workloads after an outage. Shared instances require the policies.
  admissionPolicies: {enabled: true}
  serviceAccount:
    # Annotations for the injector's service account.
    injector: {annotations: {}}
    # Annotations for the operator's service account.
    operator: {annotations: {}}
    # Annotations for placement's service account.
    placement: {annotations: {}}
    # Annotations for the scheduler's service account.
    scheduler: {annotations: {}}
    # Annotations for sentry's service account.
    sentry: {annotations: {}}
    # Annotations for the service account of the shared instances controller.
    sharedInstances: {annotations: {}}

# The Configuration resource that holds the control plane's mTLS settings.
dapr_config:
  # Value of the `app.kubernetes.io/component` label on the default Configuration, the PodMonitors
  # and the dashboard ConfigMaps.
  component: config
  # Create the default Configuration from the `global.mtls` values.
  dapr_config_chart_included: true
  # Name of the default Configuration that the chart creates. The control plane services read the
  # Configuration named `daprsystem`, regardless of this value.
  dapr_default_system_config_name: daprsystem

# Sentry is the certificate authority (CA) that issues certificates to sidecars and control plane
# services. See docs/concepts/certificates.md.
dapr_sentry:
  # Value of the `app.kubernetes.io/component` label on sentry's objects.
  component: sentry
  # Log level of sentry: `debug`, `info`, `warn`, `error` or `fatal`.
  logLevel: info
  # Image of sentry. A name without a slash uses `global.registry` and `global.tag`.
  image: {name: sentry}
  # Number of sentry replicas. In HA mode, `global.ha.replicaCount` applies instead.
  # Otherwise, `null` leaves the number to an autoscaler.
  replicaCount: 1
  # Environment that sentry runs in (`--mode`): `kubernetes` or `standalone`.
  mode: kubernetes
  # Ports of sentry's gRPC API. `port` is the Service port, and `targetPort` is the port that sentry
  # listens on.
  ports: {protocol: TCP, port: 443, targetPort: 50001}
  # Your own CA for sentry, in PEM format. Set all three of `issuer.certPEM`, `issuer.keyPEM` and
  # `root.certPEM`, or none. If none is set, sentry generates a CA. Helm stores these values,
  # including the key, in its release Secret.
  tls:
    # Certificate chain (`certPEM`) and private key (`keyPEM`) of the issuer that sentry signs with,
    # in PEM format.
    issuer: {certPEM: "", keyPEM: ""}
    # Root certificates that sidecars and the control plane trust, in PEM format.
    root: {certPEM: ""}
  rotation:
    # Rotate the CA automatically when it reaches the age in `dapr_sentry.rotation.interval`. Sentry
    # rotates only a CA that sentry or the Dapr CLI generated.
    enabled: true
    # Also rotate such a CA if it comes from `dapr_sentry.tls`, or is valid for longer than
    # `dapr_sentry.rotation.rootLifetime`. Other clusters and hosts that trust only that CA then
    # reject this cluster's certificates.
    suppliedCA: false
    # Lifetime of each root certificate that sentry generates.
    rootLifetime: 8760h
    # Age at which sentry replaces the signing CA with a new one. It can be at most half of
    # `dapr_sentry.rotation.rootLifetime`.
    interval: 2920h
    # Restart workloads whose sidecars trust only root certificates that expire soon, in namespaces
    # that have the `trilby.dev/restart-window` annotation. The rollout controller does this, and
    # `global.sidecarRollouts.enabled` includes it. You must also set
    # `dapr_sidecar_injector.shutdownDelaySeconds`.
    restarts: false
  # Create a PrometheusRule (Prometheus Operator) that alerts when sentry is down, certificates are
  # about to expire or signing fails. Set `labels` to match the rule selector of your Prometheus.
  alerts: {enabled: false, labels: {}}
  jwt:
    # Issue JWT SVIDs (SPIFFE identity tokens) in addition to X.509 certificates.
    enabled: false
    # Absolute path of the JWT signing key in the sentry container. A relative path is ignored.
    keyFilename: ""
    # Absolute path of the JSON Web Key Set (JWKS) that sentry publishes. A relative path is
    # ignored.
    jwksFilename: ""
    # Issuer (`iss`) claim of the JWTs that sentry issues.
    issuer: ""
    # Algorithm that sentry signs JWTs with. If empty, `RS256` is used.
    signingAlgorithm: ""
    # Key ID (`kid`) of the JWTs that sentry issues.
    keyID: ""
  oidc:
    # Serve the OpenID Connect (OIDC) discovery endpoints from sentry. Requires
    # `dapr_sentry.jwt.enabled`.
    enabled: false
    # Service port of sentry's OIDC server. The container always listens on port 9080.
    server: {port: 9080}
    # URL of the JSON Web Key Set to advertise in OIDC discovery. Set it if a server other than
    # sentry publishes the key set.
    jwksURI: ""
    # Path prefix of sentry's OIDC endpoints. It must start with a slash.
    pathPrefix: ""
    # Host names that sentry's OIDC server accepts in requests. If empty, all host names are
    # accepted.
    allowedHosts: []
    # TLS settings of sentry's OIDC server. `certFile` and `keyFile` are the paths of the
    # certificate and its private key in the sentry container.
    tls: {enabled: true, certFile: "", keyFile: ""}
  # Extra command-line arguments for sentry, appended after the arguments that the chart sets.
  extraArgs: []
  # Extra environment variables for the sentry container, as a map of names to values.
  extraEnvVars: {}
  # Resource requests and limits of the sentry container. Suggested: requests
  # `{cpu: 100m, memory: 16Mi}`, limits `{memory: 64Mi}`.
  resources: {}
  # Require the sentry container to run as a non-root user.
  runAsNonRoot: true
  # Annotations for the pod template of sentry's Deployment.
  deploymentAnnotations: {}
  # Type and annotations of the `dapr-sentry` Service.
  service: {type: ClusterIP, annotations: {}}
  # Timing and thresholds of sentry's liveness probe.
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  # Timing and thresholds of sentry's readiness probe.
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  # Node selector for the sentry pods, merged with `global.nodeSelector`.
  nodeSelector: {}
  # Tolerations for the sentry pods, in addition to `global.tolerations`.
  tolerations: []
  # PriorityClass of the sentry pods. If empty, `global.priorityClassName` applies.
  priorityClassName: ""
  # Affinity of the sentry pods. If set, it replaces the chart's default node affinity and pod
  # anti-affinity.
  affinity: {}
  # Topology spread constraints for the sentry pods.
  topologySpreadConstraints: []

# The operator serves Dapr resources, such as Components, to sidecars, and manages the Dapr Services
# of apps.
dapr_operator:
  # Value of the `app.kubernetes.io/component` label on the operator's objects.
  component: operator
  # Log level of the operator: `debug`, `info`, `warn`, `error` or `fatal`.
  logLevel: info
  # Image of the operator. A name without a slash uses `global.registry` and `global.tag`.
  image: {name: operator}
  # Number of operator replicas. In HA mode, `global.ha.replicaCount` applies instead.
  # Otherwise, `null` leaves the number to an autoscaler.
  replicaCount: 1
  # Interval at which the operator evicts annotated pods that have no sidecar, so that their
  # replacements get one: a duration, `once`, or `"0"` for never. The operator reports such pods in
  # an Event even if it does not evict them.
  watchInterval: "0"
  # Maximum number of pods without a sidecar that the operator evicts per minute. 0 or less means no
  # limit.
  maxPodRestartsPerMinute: 20
  # Restrict the operator to this namespace. If empty, the operator watches all namespaces, or only
  # the release namespace if `global.rbac.namespaced` is true.
  watchNamespace: ""
  # Let the operator create and update the Dapr Service of each annotated workload.
  serviceReconciler: {enabled: true}
  # Let the operator set status conditions on Dapr resources and publish an Event when a condition
  # gets worse. This also enables Events about mistakes in pod templates and about pods without a
  # sidecar.
  resourceStatus:
    enabled: true
    # Make Flux, `helm --wait` and other tools wait until the operator has checked each edit of a
    # Dapr resource, and until the Secrets and Components that the resource needs exist. A sync that
    # creates them in a later step then never finishes. Turn this off before you disable the status
    # or return to Dapr's operator, or the tools wait forever for edited resources.
    strictReadiness: false
  # Validate Dapr resources with an admission webhook when they are created or updated. The webhook
  # rejects a resource that would keep daprd from starting, and returns warnings for other problems.
  # Writes are not blocked while the operator is unavailable.
  resourceValidation: {enabled: true}
  # Let the operator upgrade the CRDs to the versions in this release. Helm creates CRDs but never
  # upgrades them.
  crdUpdates: {enabled: true}
  # Send a changed Component to one sidecar of each app first, and to the others 12 seconds later. If
  # a sidecar exits after a resource has changed, the others keep the previous version. See
  # docs/concepts/resource-changes.md#canary-rollouts.
  canary: {enabled: false}
  # Create a PrometheusRule (Prometheus Operator) that alerts when the operator is down, or when it
  # and another controller keep overwriting the same Service. Set `labels` to match the rule
  # selector of your Prometheus.
  alerts: {enabled: false, labels: {}}
  # Ports of the operator's gRPC API. `port` is the Service port, and `targetPort` is the port that
  # the operator listens on.
  ports: {protocol: TCP, port: 443, targetPort: 6500}
  # Type and annotations of the `dapr-api` Service, which exposes the operator's API to sidecars.
  apiService: {type: ClusterIP, annotations: {}}
  # Type and annotations of the `dapr-webhook` Service, which exposes the operator's webhooks to the
  # Kubernetes API server.
  webhookService: {type: ClusterIP, annotations: {}}
  # Extra environment variables for the operator container, as a map of names to values.
  extraEnvVars: {}
  # Resource requests and limits of the operator container. Suggested: requests
  # `{cpu: 100m, memory: 32Mi}`, limits `{memory: 256Mi}`. Memory use grows with the number of pods
  # and Dapr resources.
  resources: {}
  # Require the operator container to run as a non-root user.
  runAsNonRoot: true
  # Annotations for the pod template of the operator's Deployment.
  deploymentAnnotations: {}
  # Timing and thresholds of the operator's liveness probe.
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  # Timing and thresholds of the operator's readiness probe.
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  # Node selector for the operator pods, merged with `global.nodeSelector`.
  nodeSelector: {}
  # Tolerations for the operator pods, in addition to `global.tolerations`.
  tolerations: []
  # PriorityClass of the operator pods. If empty, `global.priorityClassName` applies.
  priorityClassName: ""
  # Affinity of the operator pods. If set, it replaces the chart's default node affinity and pod
  # anti-affinity.
  affinity: {}
  # Topology spread constraints for the operator pods.
  topologySpreadConstraints: []

# The shared instances controller runs daprd instances that all pods of an app share. It is
# installed only if `global.sharedInstances.enabled` is true.
dapr_shared:
  # Value of the `app.kubernetes.io/component` label on the shared instances controller's objects.
  component: shared-instances
  # Log level of the shared instances controller: `debug`, `info`, `warn`, `error` or `fatal`.
  logLevel: info
  # Image of the shared instances controller. A name without a slash uses `global.registry` and
  # `global.tag`.
  image: {name: shared-instances}
  confinement:
    # Image repositories, without a tag, that instances may run in addition to those of the sidecar
    # and the proxy. List the repositories that bound apps name in `dapr.io/sidecar-image`.
    extraImages: []
    # Prefixes of the labels and annotations that instances may have, in addition to those of Dapr,
    # Trilby and Prometheus. List the keys of `spec.podLabels` and `spec.podAnnotations`. A label can
    # add a pod to any Service, and an annotation can make another webhook add any container.
    extraMetadata: []
    # Allow `spec.serviceAccountName` in a SharedInstance. The controller can then run daprd with the
    # permissions of any service account outside the system namespaces.
    allowServiceAccountName: false
  networkPolicy:
    # Create NetworkPolicies for each shared instance. They open the Dapr API only to the pods that
    # use the instance, and connect both ends in a namespace that denies traffic. If false, you must
    # do both yourself. See docs/guides/network-policies.md.
    enabled: true
    # NetworkPolicy peers that may invoke an app through the mTLS port (50002) of its shared daprd.
    # If `null`, the peers that could reach the app's sidecars may. Any user who can annotate a
    # workload can open this port to the listed peers, even in a default-deny namespace.
    callers: null
    # NetworkPolicy peers that may read the metrics of shared instances on ports 9090, 9091 and
    # 3511, such as Prometheus, KEDA and the console. If `null`, the peers that could read the
    # metrics of the app's sidecars may.
    monitoring: null
    # NetworkPolicy peers that may connect to the port for API keys (3520) of an app that has keys.
    # Every request on this port needs a key. The default allows the pods of the app's namespace.
    # The namespace in `gateway.namespace` is always allowed.
    keyClients: [{podSelector: {}}]
  gateway:
    # Name of the Gateway through which clients outside the cluster use API keys. If empty, API keys
    # work only inside the cluster. See docs/guides/hosted-api.md.
    name: ""
    # Namespace of the Gateway.
    namespace: ""
    # Name of the Gateway's HTTPS listener. Required if `name` is set.
    sectionName: ""
    # Pattern of each app's host name, with the placeholders `{appId}` and `{namespace}`, such as
    # `{appId}--{namespace}.dapr.example.com`. The listener's certificate must cover these names.
    hostname: ""
    # Port on which clients reach the listener.
    port: 443
  managedMode:
    # Create the ClusterRole `dapr-tenant`, for users who manage Components, Subscriptions and API
    # keys but have no access to daprd's pods.
    enabled: false
    # The Component types that tenants may create. Do not add a type that can read files, run code or
    # send arbitrary HTTP requests, such as `bindings.http`, because it runs in daprd's pod.
    componentTypes:
      - bindings.cron
      - configuration.redis
      - lock.redis
      - pubsub.in-memory
      - pubsub.jetstream
      - pubsub.kafka
      - pubsub.mqtt3
      - pubsub.rabbitmq
      - pubsub.redis
      - state.in-memory
      - state.redis
    # More settings that tenants may use, as a map from a Component type to a list of names. By
    # default, tenants may use only settings that name no file and cause no HTTP request.
    extraComponentSettings: {}
  # Number of shared instances controller replicas. In HA mode, `global.ha.replicaCount` applies
  # instead. Otherwise, `null` leaves the number to an autoscaler.
  replicaCount: 1
  # Extra environment variables for the shared instances controller, as a map of names to values.
  extraEnvVars: {}
  # Resource requests and limits of the shared instances controller. Suggested: requests
  # `{cpu: 100m, memory: 32Mi}`, limits `{memory: 256Mi}`. Memory use grows with the number of
  # workloads that use Dapr. If empty, `dapr_operator.resources` applies.
  resources: {}
  # Require the shared instances controller to run as a non-root user.
  runAsNonRoot: true
  # Annotations for the pod template of the shared instances controller's Deployment.
  deploymentAnnotations: {}
  # Timing and thresholds of the shared instances controller's liveness probe.
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  # Timing and thresholds of the shared instances controller's readiness probe.
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  # Node selector for the pods of the shared instances controller, merged with
  # `global.nodeSelector`.
  nodeSelector: {}
  # Tolerations for the pods of the shared instances controller, in addition to
  # `global.tolerations`.
  tolerations: []
  # PriorityClass of the pods of the shared instances controller. If empty,
  # `global.priorityClassName` applies.
  priorityClassName: ""
  # Affinity of the pods of the shared instances controller. If set, it replaces the chart's default
  # node affinity and pod anti-affinity.
  affinity: {}
  # Topology spread constraints for the pods of the shared instances controller.
  topologySpreadConstraints: []

# The rollout controller, which runs if `global.sidecarRollouts.enabled` or
# `dapr_sentry.rotation.restarts` is true.
dapr_rollouts:
  # Value of the `app.kubernetes.io/component` label on the objects of the rollout controller.
  component: rollouts
  # Log level of the rollout controller: `debug`, `info`, `warn`, `error` or `fatal`.
  logLevel: info
  # Image of the rollout controller. A name without a slash uses `global.registry` and `global.tag`.
  image: {name: rollouts}
  # Create a PrometheusRule (Prometheus Operator) that alerts when the controller is down, or
  # when a rollout halts, does not finish or lets root certificates expire. `labels` are added to
  # the rule.
  alerts: {enabled: false, labels: {}}
  # Annotations for the service account of the rollout controller.
  serviceAccountAnnotations: {}
  # Extra environment variables for the rollout controller, as a map of names to values.
  extraEnvVars: {}
  # Resource requests and limits of the rollout controller. Suggested: requests
  # `{cpu: 10m, memory: 32Mi}`, limits `{memory: 256Mi}`.
  resources: {}
  # Require the rollout controller to run as a non-root user.
  runAsNonRoot: true
  # Annotations for the pod template of the rollout controller's Deployment.
  deploymentAnnotations: {}
  # Timing and thresholds of the rollout controller's liveness probe.
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  # Timing and thresholds of the rollout controller's readiness probe.
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  # Node selector for the pod of the rollout controller, merged with `global.nodeSelector`.
  nodeSelector: {}
  # Tolerations for the pod of the rollout controller, in addition to `global.tolerations`.
  tolerations: []
  # PriorityClass of the pod of the rollout controller. If empty, `global.priorityClassName` applies.
  priorityClassName: ""
  # Affinity of the pod of the rollout controller. If set, it replaces the chart's node affinity.
  affinity: {}

# Placement tracks which sidecars host which actor types, and distributes that table to the
# sidecars.
dapr_placement:
  # Value of the `app.kubernetes.io/component` label on placement's objects.
  component: placement
  # Log level of placement: `debug`, `info`, `warn`, `error` or `fatal`.
  logLevel: info
  # Image of placement. A name without a slash uses `global.registry` and `global.tag`.
  image: {name: placement}
  # Has no effect, because placement runs three replicas by default.
  ha: false
  # Number of placement replicas, which must be odd. If `null`, placement runs three replicas. With
  # one, the loss of its node stops all actors.
  replicaCount: null
  # Scale the placement StatefulSet to zero replicas. Actors do not work without placement.
  scaleZero: false
  # Ports of placement. Sidecars connect to `apiPort`, and replicas connect to each other on
  # `raftRPCPort`.
  ports: {protocol: TCP, apiPort: 50005, raftRPCPort: 8201}
  # Maximum actor API level. Accepted for compatibility with Dapr's chart and ignored.
  maxActorApiLevel: 10
  # Minimum actor API level. Accepted for compatibility with Dapr's chart and ignored.
  minActorApiLevel: 0
  # Idle time after which placement sends a keepalive ping to a sidecar, from `1s` to `10s`.
  keepAliveTime: 2s
  # Time that placement waits for the response to a keepalive ping, from `1s` to `10s`.
  keepAliveTimeout: 3s
  # Time that placement waits for a sidecar to acknowledge an update of the placement table.
  disseminateTimeout: 8s
  # Pause after each update of the placement table, so that sidecars that join or leave in the
  # meantime are batched into one update. `0s` disables the pause.
  disseminateCoalesceWindow: 0s
  # Number of virtual nodes per actor host in the consistent hash ring.
  replicationFactor: 100
  # Serve `/placement/state` on placement's health port. The endpoint lists which sidecars host
  # which actor types. If sidecars from several namespaces are connected, requests need the bearer
  # token from `dapr_placement.metadataTokenSecret`.
  metadataEnabled: false
  # Name of a Secret whose `token` key holds the bearer token for the `/placement/state` endpoint.
  metadataTokenSecret: ""
  # Create a PrometheusRule (Prometheus Operator) that alerts when placement is down or has no
  # leader, or when a placement table nears its size limit. Set `labels` to match the rule selector
  # of your Prometheus.
  alerts: {enabled: false, labels: {}}
  # Sets `fsGroup` in the security context of the placement pods. Set it to `null` to let the
  # platform assign one, as OpenShift does.
  fsGroup: 65532
  # Extra environment variables for the placement container, as a map of names to values.
  extraEnvVars: {}
  # Resource requests and limits of the placement container. Suggested: requests
  # `{cpu: 100m, memory: 16Mi}`, limits `{memory: 128Mi}`. Memory use grows with the number of actor
  # hosts.
  resources: {}
  # Require the placement container to run as a non-root user.
  runAsNonRoot: true
  # Annotations for the pod template of placement's StatefulSet.
  statefulsetAnnotations: {}
  # Annotations for the `dapr-placement-server` Service.
  service: {annotations: {}}
  # Timing and thresholds of placement's liveness probe.
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  # Timing and thresholds of placement's readiness probe.
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  # Node selector for the placement pods, merged with `global.nodeSelector`.
  nodeSelector: {}
  # Tolerations for the placement pods, in addition to `global.tolerations`.
  tolerations: []
  # PriorityClass of the placement pods. If empty, `global.priorityClassName` applies.
  priorityClassName: ""
  # Affinity of the placement pods. If set, it replaces the chart's default node affinity and pod
  # anti-affinity.
  affinity: {}
  # Topology spread constraints for the placement pods.
  topologySpreadConstraints: []

# The scheduler stores and triggers the jobs behind the Jobs API, actor reminders and workflows. By
# default, each replica runs one member of an etcd cluster that stores them. See
# docs/concepts/scheduler.md.
dapr_scheduler:
  # Value of the `app.kubernetes.io/component` label on the scheduler's objects.
  component: scheduler
  # Log level of the scheduler: `debug`, `info`, `warn`, `error` or `fatal`.
  logLevel: info
  # Image of the scheduler. A name without a slash uses `global.registry` and `global.tag`.
  image: {name: scheduler}
  # Number of scheduler replicas: 1, 3 or 5 with etcd, and any number with PostgreSQL, where 2 are
  # enough. `global.ha` does not affect it. You can change it on a running release. See
  # docs/guides/scheduler-operations.md.
  replicaCount: 3
  postgres:
    # Name of an existing Secret with the URL of a PostgreSQL database. If set, the scheduler stores
    # jobs in that database, and has no etcd and no volumes. To set or remove the value on an
    # existing release, you must move the jobs. See docs/guides/scheduler-postgresql.md.
    secretName: ""
    # Key of the URL in the Secret `secretName`.
    urlKey: url
    # Name of an existing Secret with the CA certificate of the PostgreSQL server. It can be the
    # same as `secretName`. If empty, the scheduler trusts the public CAs.
    caSecretName: ""
    # Key of the CA certificate (PEM) in the Secret `caSecretName`.
    caKey: ca.crt
    # Use a database that is empty or lacks acknowledged jobs. Set this to the number in the
    # scheduler's `DatabaseUnavailable` Event. The number does not cover later losses.
    acceptDataLoss: 0
  # Reject all calls of sidecars and fire no jobs, so that the jobs can be moved between etcd and
  # PostgreSQL. Changing this value restarts the scheduler. See docs/guides/scheduler-postgresql.md.
  paused: false
  # Port numbers of etcd to declare in the scheduler's Services and container spec. etcd always
  # listens on 2379 (clients) and 2380 (peers), regardless of these values.
  ports: {protocol: TCP, etcdGRPCClientPort: 2379, etcdGRPCPeerPort: 2380}
  cluster:
    # Path at which the data volume is mounted in the scheduler container.
    etcdDataDirPath: /var/run/data/dapr-scheduler
    # StorageClass of the scheduler's PersistentVolumeClaims. If empty, the cluster's default class
    # is used. Kubernetes does not allow this to change on an existing StatefulSet. An upgrade keeps
    # the existing class if the value is empty, and is refused if the value names another class.
    storageClassName: ""
    # Size of the data volume of each scheduler replica. An upgrade keeps the size of an existing
    # StatefulSet. To enlarge the volumes, see docs/guides/scheduler-operations.md.
    storageSize: 16Gi
    # Store jobs in memory, up to `storageSize`, instead of on persistent volumes. All jobs are lost
    # if all scheduler pods are deleted at the same time. Kubernetes does not allow this to change
    # on an existing StatefulSet.
    inMemoryStorage: false
  backups:
    # Back up all jobs and reminders to a separate volume at regular intervals. Changing this value
    # restarts the scheduler. See docs/guides/disaster-recovery.md.
    enabled: false
    # Time between two scheduled backups.
    interval: 1h
    # Number of scheduled backups to keep. The last backup before a large loss of jobs is also kept,
    # for 30 days.
    keep: 24
    # Size of the volume for the backups. The volume is kept when backups are disabled or the
    # release is uninstalled. It cannot shrink, and can grow only if its StorageClass allows that.
    storageSize: 16Gi
    # StorageClass of the volume for the backups. If empty, the cluster's default class is used.
    # Kubernetes does not allow this to change on an existing PersistentVolumeClaim.
    storageClassName: ""
    # Name of an existing PersistentVolumeClaim for the backups. If set, the chart creates none.
    existingClaim: ""
    # Resource requests and limits of the container that takes the backups.
    resources: {}
    # Annotations for the service account of the backup pod, such as a cloud identity for uploads.
    serviceAccount: {annotations: {}}
  # Maximum size of the scheduler's etcd database, such as `8Gi`. The default is effectively
  # unlimited.
  etcdSpaceQuota: 9.2E
  tenantLimits:
    # Enforce the space quota and tighter memory limits, for clusters whose namespaces do not trust
    # each other. If false, the scheduler only reports each namespace's usage. See
    # docs/reference/scheduler-limits.md.
    enabled: false
    # Total size of the jobs and reminders in one namespace above which new work is rejected.
    # Running workflows can use twice as much. 0 removes the limit.
    spaceQuota: 1Gi
  backlog:
    # Serve each app's number of due jobs and workflow steps on port 50008, for KEDA. Like the
    # metrics port, this port has no authentication, and `global.networkPolicy` opens it only to the
    # `monitoring` peers. See docs/guides/keda.md.
    enabled: false
  # Auto-compaction mode of etcd: `revision` or `periodic`.
  etcdCompactionMode: revision
  # Amount of history that etcd keeps when it compacts: a number of revisions in `revision` mode, or
  # a duration in `periodic` mode.
  etcdCompactionRetention: "10000"
  # Number of transactions between etcd snapshots. etcd keeps this many writes in memory, plus
  # 5,000, so a higher value lets it use more memory.
  etcdSnapshotCount: 1000
  # Maximum number of snapshot files that etcd keeps. 0 keeps all of them.
  etcdMaxSnapshots: 10
  # Maximum number of write-ahead log files that etcd keeps. 0 keeps all of them.
  etcdMaxWals: 5
  # Maximum number of operations that etcd batches before it commits them to its database.
  etcdBackendBatchLimit: 10000
  # Maximum time that etcd batches operations before it commits them to its database.
  etcdBackendBatchInterval: 100ms
  # Maximum number of operations in one etcd transaction.
  etcdMaxTxnOps: 10000
  # Minimum reclaimable space, in megabytes, at which etcd defragments its database on startup.
  etcdDefragThresholdMB: 100
  # Shorten etcd's first election timeout after startup, so that it elects a leader sooner.
  etcdInitialElectionTickAdvance: false
  # Level of detail of etcd's metrics: `basic` or `extensive`.
  etcdMetrics: basic
  # Run an etcd member in each scheduler pod. Set it to false to store jobs in the external etcd at
  # `dapr_scheduler.etcdClientEndpoints`.
  etcdEmbed: true
  # URLs of the external etcd cluster to use if `dapr_scheduler.etcdEmbed` is false.
  etcdClientEndpoints: []
  # User name for authenticating to an external etcd.
  etcdClientUsername: ""
  # Password for authenticating to an external etcd. As in Dapr's chart, every user who can read the
  # scheduler's pods can read it. Prefer `dapr_scheduler.etcdClientPasswordSecret`.
  etcdClientPassword: ""
  # Name of an existing Secret whose `password` key holds the password for an external etcd. It
  # takes precedence over `dapr_scheduler.etcdClientPassword`. Restart the scheduler after you
  # change the Secret.
  etcdClientPasswordSecret: ""
  # Name of a Secret with the keys `ca.crt`, `tls.crt` and `tls.key`, for connecting to an external
  # etcd that has `https` endpoints.
  etcdClientTLSSecret: ""
  # Approximate number of triggered jobs whose progress each scheduler replica writes to etcd
  # concurrently.
  workers: 2048
  # Address (`host:port`) that the scheduler advertises to sidecars instead of its detected address.
  # Use it for sidecars that connect from outside the cluster.
  overrideBroadcastHostPort: ""
  # Extra environment variables for the scheduler container, as a map of names to values.
  extraEnvVars: {}
  # Resource requests and limits of the scheduler container.
  resources: {}
  # Security settings of the scheduler pods. Set `fsGroup` to `null` to let the platform assign one,
  # as OpenShift does.
  securityContext: {runAsNonRoot: true, fsGroup: 65532}
  # Annotations for the pod template of the scheduler's StatefulSet.
  statefulsetAnnotations: {}
  # Annotations for the scheduler's two Services.
  service: {annotations: {}}
  # Create a PrometheusRule (Prometheus Operator) that alerts when the scheduler is down or has no
  # quorum or leader, its store is almost full or unavailable, jobs are not delivered, or a backup
  # is overdue. Set `labels` to match the rule selector of your Prometheus.
  alerts: {enabled: false, labels: {}}
  # Timing and thresholds of the scheduler's liveness probe.
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  # Timing and thresholds of the scheduler's readiness probe.
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  # Node selector for the scheduler pods, merged with `global.nodeSelector`.
  nodeSelector: {}
  # Tolerations for the scheduler pods, in addition to `global.tolerations`.
  tolerations: []
  # PriorityClass of the scheduler pods. If empty, `global.priorityClassName` applies.
  priorityClassName: ""
  # Affinity of the scheduler pods. If set, it replaces the chart's default node affinity and pod
  # anti-affinity.
  affinity: {}
  # Topology spread constraints for the scheduler pods.
  topologySpreadConstraints: []

# The injector is the admission webhook that adds the daprd sidecar to annotated pods. See
# docs/concepts/injection.md.
dapr_sidecar_injector:
  # Install the sidecar injector and its webhook.
  enabled: true
  # Value of the `app.kubernetes.io/component` label on the injector's objects.
  component: sidecar-injector
  # Log level of the injector: `debug`, `info`, `warn`, `error` or `fatal`.
  logLevel: info
  # Image of the daprd sidecar. An empty name selects `ghcr.io/dapr/daprd:1.18.12`, regardless of
  # `global.registry` and `global.tag`. A name without a slash uses both. An upgrade that would lower
  # the sidecars' minor version fails unless the name is a full reference.
  image: {name: ""}
  # Image of the injector itself. A name without a slash uses `global.registry` and `global.tag`.
  injectorImage: {name: injector}
  # Number of injector replicas. In HA mode, `global.ha.replicaCount` applies instead.
  # Otherwise, `null` leaves the number to an autoscaler.
  replicaCount: 1
  # Failure policy of the injector's webhook. `Fail` rejects annotated pods while the injector is
  # unavailable. `Ignore` lets them start without a sidecar.
  webhookFailurePolicy: Fail
  # Label selector that restricts sidecar injection to matching namespaces. `global.rbac.namespaced`
  # also restricts injection, to the release namespace.
  namespaceSelector: {}
  # Label selector that restricts sidecar injection to matching pods.
  objectSelector: {}
  # Image pull policy of the daprd sidecar: `Always`, `IfNotPresent` or `Never`.
  sidecarImagePullPolicy: IfNotPresent
  # Require the daprd sidecar to run as a non-root user.
  sidecarRunAsNonRoot: true
  # User ID of the daprd sidecar, or `null` to set none. It must be greater than 0 if
  # `sidecarRunAsNonRoot` is true, and 0 otherwise.
  sidecarRunAsUser: null
  # Group ID of the daprd sidecar, or `null` to set none.
  sidecarRunAsGroup: null
  # Mount the root filesystem of the daprd sidecar read-only.
  sidecarReadOnlyRootFilesystem: true
  # Drop all Linux capabilities from the daprd sidecar, as the `restricted` Pod Security Standard
  # requires.
  sidecarDropALLCapabilities: true
  # Pass the pod IP to daprd through the Kubernetes downward API, in the `DAPR_HOST_IP` environment
  # variable.
  enableK8sDownwardAPIs: false
  # Termination message policy of the daprd sidecar. `File` keeps logs out of the pod status.
  # `FallbackToLogsOnError` copies the last log lines of a failed daprd there. These lines can contain
  # passwords, and every user who can read pods can see them.
  sidecarTerminationMessagePolicy: File
  # Service accounts that may create pods with a sidecar, in addition to the built-in Kubernetes
  # controllers. The value is a comma-separated list of `namespace:name` entries, which may contain
  # glob patterns.
  allowedServiceAccounts: ""
  # Deprecated. Move its entries to `dapr_sidecar_injector.allowedServiceAccounts`, which has the
  # same syntax.
  allowedServiceAccountsPrefixNames: ""
  # Cluster domain in the control plane addresses that sidecars receive. If empty,
  # `global.dnsSuffix` without its leading dot is used.
  kubeClusterDomain: ""
  # JSON list of tolerations that identify pods on virtual nodes. In a pod with one of these
  # tolerations, the sidecar gets an explicit `command`, because virtual nodes drop the image's
  # entrypoint.
  ignoreEntrypointTolerations: >-
    [{"effect":"NoSchedule","key":"alibabacloud.com/eci"},{"effect":"NoSchedule","key":"azure.com/aci"},{"effect":"NoSchedule","key":"aws"},{"effect":"NoSchedule","key":"huawei.com/cci"}]
  # Inject daprd into all annotated pods as a native sidecar (a restartable init container).
  # The `dapr.io/enable-native-sidecar` annotation overrides this value.
  nativeSidecar: false
  # Inject daprd as a native sidecar (a restartable init container) into the pods of Jobs and
  # CronJobs, and into other pods with the restart policy `Never` or `OnFailure`, so that they can
  # complete. The value also applies to the pods of Knative Services, so that daprd runs whenever they
  # serve requests. It has no effect on pods with several containers.
  nativeSidecarInJobs: true
  # Number of seconds for which the containers of a pod with a sidecar keep running after the pod is
  # deleted. If `null`, the delay is 2 seconds, so that daprd stops before the app. 0 adds no delay,
  # as with Dapr. 25 prevents most failed calls in a rolling update, because other sidecars cache a
  # pod's address for 20 seconds. The delay also postpones restarts after a failed liveness probe,
  # and uses up a shortened grace period, as on spot nodes. See docs/concepts/shutdown.md.
  shutdownDelaySeconds: null
  # Cluster-wide defaults for Dapr annotations, such as `{dapr.io/log-level: debug}`. A default
  # applies if neither the pod nor its namespace has the annotation. Every tenant can read these values.
  sidecarDefaults: {}
  # Run the injector pods in the host network.
  hostNetwork: false
  # Port of the injector's health endpoints.
  healthzPort: 8080
  # Create a PrometheusRule (Prometheus Operator) that alerts when the injector is down, or when
  # pods that request a sidecar do not get one. Set `labels` to match the rule selector of your
  # Prometheus.
  alerts: {enabled: false, labels: {}}
  # Extra environment variables for the injector container, as a map of names to values.
  extraEnvVars: {}
  # Resource requests and limits of the injector container. Suggested: requests
  # `{cpu: 100m, memory: 16Mi}`, limits `{memory: 64Mi}`.
  resources: {}
  # Require the injector container to run as a non-root user.
  runAsNonRoot: true
  # Annotations for the pod template of the injector's Deployment.
  deploymentAnnotations: {}
  # Type and annotations of the `dapr-sidecar-injector` Service.
  service: {type: ClusterIP, annotations: {}}
  # Timing and thresholds of the injector's liveness probe.
  livenessProbe: {initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 3}
  # Timing and thresholds of the injector's readiness probe.
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
  # Node selector for the injector pods, merged with `global.nodeSelector`.
  nodeSelector: {}
  # Tolerations for the injector pods, in addition to `global.tolerations`.
  tolerations: []
  # PriorityClass of the injector pods. If empty, `global.priorityClassName` applies.
  priorityClassName: ""
  # Affinity of the injector pods. If set, it replaces the chart's default node affinity and pod
  # anti-affinity.
  affinity: {}
  # Topology spread constraints for the injector pods.
  topologySpreadConstraints: []
