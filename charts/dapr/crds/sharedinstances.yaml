apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: sharedinstances.trilby.dev
spec:
  group: trilby.dev
  names:
    kind: SharedInstance
    listKind: SharedInstanceList
    plural: sharedinstances
    shortNames:
    - shared
    singular: sharedinstance
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.strategy
      name: Strategy
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.readyInstances
      name: Replicas
      type: integer
    - jsonPath: .status.desiredInstances
      name: Desired
      type: integer
    - jsonPath: .status.boundPods
      name: Pods
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.conditions[?(@.type=="AppReady")].reason
      name: App
      type: string
    - jsonPath: .status.conditions[?(@.type=="Conflict")].status
      name: Conflict
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          A `SharedInstance` runs daprd in separate pods instead of as a sidecar. It serves all pods of
          one app. The workloads that use a shared instance are called its bound workloads.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            default:
              strategy: Deployment
            description: |-
              Desired state of the shared instance. Omitted settings are derived from the workloads that
              use the instance.
            properties:
              affinity:
                description: Scheduling affinity of the replicas, in the same format as in a pod spec.
                properties:
                  nodeAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            preference:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  type: array
                                matchFields:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  type: array
                              type: object
                            weight:
                              maximum: 100.0
                              minimum: 1.0
                              type: integer
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        properties:
                          nodeSelectorTerms:
                            items:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  type: array
                                matchFields:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  type: array
                              type: object
                            type: array
                        type: object
                    type: object
                  podAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            podAffinityTerm:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              type: object
                            weight:
                              maximum: 100.0
                              minimum: 1.0
                              type: integer
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            mismatchLabelKeys:
                              items:
                                type: string
                              type: array
                            namespaceSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            namespaces:
                              items:
                                type: string
                              type: array
                            topologyKey:
                              type: string
                          type: object
                        type: array
                    type: object
                  podAntiAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            podAffinityTerm:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              type: object
                            weight:
                              maximum: 100.0
                              minimum: 1.0
                              type: integer
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            mismatchLabelKeys:
                              items:
                                type: string
                              type: array
                            namespaceSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            namespaces:
                              items:
                                type: string
                              type: array
                            topologyKey:
                              type: string
                          type: object
                        type: array
                    type: object
                type: object
              annotations:
                additionalProperties:
                  type: string
                description: |-
                  daprd settings, given as the same `dapr.io/*` annotations that configure a sidecar.
                  `trilby.dev/api-tls-secret` is also accepted. These values override the annotations of the
                  workloads that use this shared instance.
                maxProperties: 128
                type: object
                x-kubernetes-validations:
                - message: 'annotations accepts only daprd settings (keys that start with dapr.io/) and trilby.dev/api-tls-secret: move other keys to podAnnotations'
                  rule: self.all(key, key.startsWith('dapr.io/') || key == 'trilby.dev/api-tls-secret')
                - message: 'dapr.io/app-id and dapr.io/enabled are not allowed in annotations: remove them, and set appId instead'
                  rule: '!(''dapr.io/app-id'' in self) && !(''dapr.io/enabled'' in self)'
              app:
                description: App that daprd calls. Defaults to the pods that use this shared instance.
                properties:
                  host:
                    description: Host name or IP address of the app. Mutually exclusive with `selector`, and requires `port`.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: 'app.host must be a host name or an IP address: remove the scheme and the path, and set app.protocol instead'
                      rule: '!self.contains(''/'')'
                  port:
                    description: |-
                      Port that the app listens on. Defaults to the `dapr.io/app-port` annotation. Do not set them to
                      different ports, because a pod without a probe is not ready until the annotated port is open.
                    format: int32
                    type: integer
                    x-kubernetes-validations:
                    - message: 'app.port must be between 1 and 65535: remove it if daprd never calls the app'
                      rule: self >= 1 && self <= 65535
                  protocol:
                    description: Protocol that daprd uses to call the app. Defaults to the `dapr.io/app-protocol` annotation.
                    enum:
                    - http
                    - https
                    - grpc
                    - grpcs
                    - h2c
                    type: string
                  selector:
                    additionalProperties:
                      type: string
                    description: |-
                      Labels that select the app's pods. By default, the app's pods are the pods that use this
                      shared instance.
                    type: object
                    x-kubernetes-validations:
                    - message: 'app.selector must not be empty: add a label of the app''s pods, or remove app.selector'
                      rule: self.size() > 0
                type: object
                x-kubernetes-validations:
                - message: 'app.selector and app.host are mutually exclusive: remove one of them'
                  rule: '!(has(self.selector) && has(self.host))'
                - message: 'app.host requires a port: set app.port'
                  rule: '!has(self.host) || has(self.port)'
              appId:
                description: |-
                  App ID that daprd runs with. Defaults to the name of the `SharedInstance`. Cannot be
                  changed.
                maxLength: 253
                type: string
                x-kubernetes-validations:
                - message: 'appId must consist of at most 50 lowercase letters, digits and hyphens, and must start and end with a letter or digit: choose another app ID'
                  rule: self.size() <= 50 && self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              autoscaling:
                description: Creates an autoscaler that sets `replicas` based on load.
                properties:
                  max:
                    description: Maximum number of replicas.
                    format: int32
                    type: integer
                  min:
                    default: 1
                    description: Minimum number of replicas.
                    format: int32
                    type: integer
                  targetInFlight:
                    default: 100
                    description: Target average number of in-flight requests per replica.
                    format: int32
                    type: integer
                    x-kubernetes-validations:
                    - message: 'autoscaling.targetInFlight must be at least 1: remove it to use the default of 100'
                      rule: self >= 1
                required:
                - max
                type: object
                x-kubernetes-validations:
                - message: 'autoscaling.min must be at least 1 and at most autoscaling.max: change one of them'
                  rule: self.min >= 1 && self.min <= self.max
              exclusiveBindings:
                description: |-
                  Names of exclusive input bindings. Only one daprd replica delivers the events of such a
                  binding to the app. List the bindings that send a copy of each event to every replica.
                  Bindings of type `bindings.cron`, `bindings.kubernetes` and `bindings.rethinkdb.statechange`
                  are included automatically. Do not list queues or consumer groups, which already send each
                  event to a single replica.
                items:
                  maxLength: 253
                  type: string
                maxItems: 128
                type: array
                x-kubernetes-list-type: set
              holdTimeout:
                description: |-
                  How long a call waits for a pod of the app, as a Go duration of at least `1s`. Defaults to
                  `45s`. An invocation fails after this time. If a message or a job has waited this long and no
                  pod listens, daprd restarts and leaves the work in the broker and the scheduler. Keep the value
                  at least 15 seconds below the time after which the broker redelivers a message.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: holdTimeout must be a duration of at least 1s, such as 45s
                  rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|ms|s|m|h))+$') && duration(self) >= duration('1s')
              hostAlias:
                description: |-
                  Replaces the app ID in the host name under which the Gateway exposes the app to clients with
                  API keys. Set it if the host name is too long, or if another app already has it.
                maxLength: 63
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              idle:
                description: |-
                  Controls when an unused shared instance is deleted. Applies only to shared instances that
                  Trilby created for workloads or API keys.
                properties:
                  after:
                    description: |-
                      How long to keep the shared instance after its last workload and API key are gone, as a Go
                      duration. Defaults to `10m`. A `SharedInstance` without the label `app.kubernetes.io/managed-by:
                      trilby` is never deleted automatically. An instance that has expired keys, `annotations` or
                      `resources` loses only its replicas.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: idle.after must be a non-negative duration, such as 10m
                      rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|ms|s|m|h))+$') && duration(self) >= duration('0s')
                type: object
              imagePullSecrets:
                description: |-
                  Secrets used to pull the container images. Defaults to the image pull secrets of the
                  workloads that use this shared instance.
                items:
                  properties:
                    name:
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                type: array
              nodeSelector:
                additionalProperties:
                  type: string
                description: |-
                  Node selector of the replicas. With the `DaemonSet` strategy, defaults to the node
                  selector of the oldest workload that uses this shared instance.
                type: object
              podAnnotations:
                additionalProperties:
                  type: string
                description: Additional annotations for the replicas. Put daprd settings in `annotations` instead.
                maxProperties: 128
                type: object
                x-kubernetes-validations:
                - message: 'daprd settings have no effect in podAnnotations: move keys that start with dapr.io/ to annotations'
                  rule: self.all(key, key == 'trilby.dev/sidecar-revision' || !key.startsWith('dapr.io/') && !key.startsWith('trilby.dev/'))
              podLabels:
                additionalProperties:
                  maxLength: 63
                  type: string
                description: Additional labels for the replicas, for example to enable a cloud's workload identity.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: 'labels that start with dapr.io/ or trilby.dev/ are reserved: remove them from podLabels'
                  rule: self.all(key, !key.startsWith('dapr.io/') && !key.startsWith('trilby.dev/'))
              priorityClassName:
                description: |-
                  Priority class of the replicas. Defaults to the priority class of the oldest workload that
                  uses this shared instance.
                maxLength: 253
                minLength: 1
                type: string
              proxyResources:
                description: |-
                  Resource requests and limits of the proxy container that runs next to daprd. By default, the
                  proxy requests 10m of CPU and 32Mi of memory if daprd has resources. If a `ResourceQuota` or a
                  `LimitRange` calls for limits, it gets 256Mi of memory and the CPU limit of daprd. These
                  defaults are adjusted to the bounds of a `LimitRange`.
                properties:
                  limits:
                    additionalProperties:
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?[0-9]+))?$
                      x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    additionalProperties:
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?[0-9]+))?$
                      x-kubernetes-int-or-string: true
                    type: object
                type: object
              replicas:
                description: |-
                  Number of daprd replicas. Trilby adapts this field to the app's pods and load, until you,
                  `kubectl scale` or an autoscaler set it. Remove the field to let Trilby set it again.
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: 'replicas must not be negative: use 0 to stop the instance without deleting the SharedInstance'
                  rule: self >= 0
              resources:
                description: |-
                  Resource requests and limits of the daprd container. Overrides the resources set by
                  annotations.
                properties:
                  limits:
                    additionalProperties:
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?[0-9]+))?$
                      x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    additionalProperties:
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?[0-9]+))?$
                      x-kubernetes-int-or-string: true
                    type: object
                type: object
              service:
                description: Settings of the Service through which apps reach the shared instance.
                properties:
                  type:
                    description: |-
                      Type of the Service. Defaults to `ClusterIP`. The shared instance's `NetworkPolicy` applies
                      regardless of the Service type.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              serviceAccountName:
                description: Service account of the replicas. By default, a dedicated service account is created.
                maxLength: 253
                minLength: 1
                type: string
              strategy:
                default: Deployment
                description: |-
                  Workload kind that runs daprd: `Deployment` for replicas on any node, or `DaemonSet` for one
                  replica on each node. A replica is one pod of the shared instance.
                enum:
                - Deployment
                - DaemonSet
                type: string
              tokens:
                description: Settings of the API tokens that apps use to authenticate to daprd.
                properties:
                  rotateAfter:
                    description: |-
                      Interval at which the API token is rotated, as a Go duration of at least `1h`. Defaults to
                      `720h`.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: tokens.rotateAfter must be a duration of at least 1h, such as 720h
                      rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|ms|s|m|h))+$') && duration(self) >= duration('1h')
                type: object
              tolerations:
                description: |-
                  Tolerations of the replicas. Defaults to the tolerations of the oldest workload that uses
                  this shared instance.
                items:
                  properties:
                    effect:
                      enum:
                      - NoSchedule
                      - PreferNoSchedule
                      - NoExecute
                      type: string
                    key:
                      type: string
                    operator:
                      enum:
                      - Exists
                      - Equal
                      type: string
                    tolerationSeconds:
                      type: integer
                    value:
                      type: string
                  type: object
                type: array
              topologySpreadConstraints:
                description: |-
                  Topology spread constraints of the replicas, in the same format as in a pod spec. By
                  default, the replicas are spread evenly across nodes where possible.
                items:
                  properties:
                    labelSelector:
                      properties:
                        matchExpressions:
                          items:
                            properties:
                              key:
                                type: string
                              operator:
                                type: string
                              values:
                                items:
                                  type: string
                                type: array
                            type: object
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          type: object
                      type: object
                    matchLabelKeys:
                      items:
                        type: string
                      type: array
                    maxSkew:
                      format: int32
                      type: integer
                    minDomains:
                      format: int32
                      type: integer
                    nodeAffinityPolicy:
                      type: string
                    nodeTaintsPolicy:
                      type: string
                    topologyKey:
                      type: string
                    whenUnsatisfiable:
                      enum:
                      - DoNotSchedule
                      - ScheduleAnyway
                      type: string
                  required:
                  - maxSkew
                  - topologyKey
                  - whenUnsatisfiable
                  type: object
                type: array
            type: object
            x-kubernetes-validations:
            - message: 'the DaemonSet strategy runs one replica on each node and cannot be scaled: set replicas to 1 and remove autoscaling, or set strategy to Deployment'
              optionalOldSelf: true
              rule: self.strategy != 'DaemonSet' || (!has(self.autoscaling) && (!has(self.replicas) || self.replicas == 1 || (oldSelf.hasValue() && has(oldSelf.value().replicas) && self.replicas == oldSelf.value().replicas)))
            - message: 'appId is immutable: create a SharedInstance for the new app ID and delete this one'
              rule: has(self.appId) == has(oldSelf.appId) && (!has(self.appId) || self.appId == oldSelf.appId)
          status:
            default:
              observedGeneration: -1
            description: Observed state of the shared instance.
            properties:
              boundPods:
                description: Number of pods that use the shared instance.
                format: int32
                type: integer
              boundWorkloads:
                description: Workloads whose pods use the shared instance, as `Kind/name`. At most 100 are listed.
                items:
                  type: string
                type: array
              clients:
                description: Processes that are connected with `trilby connect` or `trilby listen`. At most 100 are listed.
                items:
                  description: A process outside the cluster that receives the app's calls through a tunnel.
                  properties:
                    key:
                      description: Name of the `ApiKey` that the client uses. Absent if the client uses a kubeconfig.
                      type: string
                    name:
                      description: Name that the client chose for itself. It defaults to the name of the client's host.
                      type: string
                    ready:
                      description: True if the client's process accepts connections on its app port.
                      type: boolean
                    replacesPods:
                      description: True if the client receives calls instead of the app's pods, and not alongside them.
                      type: boolean
                  type: object
                type: array
              conditions:
                description: |-
                  Conditions of the shared instance: `Ready` (apps can call daprd), `AppReady` (daprd can call
                  the app), `Conflict` (another object or setting conflicts with the shared instance),
                  `Exposed` (the Gateway routes to the instance; only if the app has API keys), `Isolated`
                  (only if the instance's `NetworkPolicy` blocks traffic that a sidecar would receive) and
                  `Limited` (only if a setting gives the app less capacity than sidecars would).
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                    reason:
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              desiredInstances:
                description: Desired number of replicas.
                format: int32
                type: integer
              idleSince:
                description: Time at which the shared instance became unused. Absent while the instance is in use.
                format: date-time
                type: string
              keyUrls:
                description: URLs at which clients with API keys reach the shared instance. Absent if the app has no keys.
                properties:
                  grpc:
                    description: URL of daprd's gRPC API.
                    type: string
                  http:
                    description: URL of daprd's HTTP API.
                    type: string
                type: object
              observedGeneration:
                description: Generation of the `SharedInstance` that this status describes.
                type: integer
              readyInstances:
                description: Number of replicas that are ready.
                format: int32
                type: integer
              selector:
                description: Label selector of the replicas. Autoscalers use it to find the metrics of the replicas.
                type: string
              surplusSince:
                description: |-
                  Time since which the shared instance has had more capacity than the app needs. The instance
                  shrinks five minutes later.
                format: date-time
                type: string
              urls:
                description: URLs at which apps reach the shared instance.
                properties:
                  grpc:
                    description: URL of daprd's gRPC API.
                    type: string
                  http:
                    description: URL of daprd's HTTP API.
                    type: string
                type: object
              workloadConfiguration:
                description: |-
                  Name of the Configuration that the app's workloads last used. If only API keys remain, it
                  still applies, so that deleting a workload does not lift the restrictions on the keys.
                type: string
            type: object
        type: object
        x-kubernetes-validations:
        - message: 'without spec.appId, the name is used as the app ID and must consist of at most 50 lowercase letters, digits and hyphens: set spec.appId or choose another name'
          rule: (has(self.spec) && has(self.spec.appId)) || (self.metadata.name.size() <= 50 && self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'))
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.desiredInstances
      status: {}
