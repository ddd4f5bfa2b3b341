apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: configurations.dapr.io
spec:
  group: dapr.io
  names:
    kind: Configuration
    listKind: ConfigurationList
    plural: configurations
    singular: configuration
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="SecretsResolved")].status
      name: Secrets
      type: string
    - jsonPath: .status.conditions[?(@.type=="Valid")].status
      name: Valid
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.status!="True")].reason
      name: Problem
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.status!="True")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          A Configuration contains settings for the sidecars that reference it with the `dapr.io/config`
          annotation. The Configuration named `daprsystem` configures the control plane.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Settings for sidecars or for the control plane.
            properties:
              accessControl:
                description: Controls which apps may invoke this app.
                properties:
                  defaultAction:
                    description: 'Action to take when no policy matches the caller: `allow` or `deny`.'
                    type: string
                  policies:
                    description: Access policies, one for each calling app.
                    items:
                      description: The access policy for one calling app.
                      properties:
                        appId:
                          description: App ID of the calling app.
                          type: string
                        defaultAction:
                          description: 'Action to take when no entry in `operations` matches the call: `allow` or `deny`.'
                          type: string
                        namespace:
                          description: Namespace of the calling app.
                          type: string
                        operations:
                          description: Rules that allow or deny individual operations for the calling app.
                          items:
                            description: A rule that allows or denies calls to a path.
                            properties:
                              action:
                                description: 'Action to take for matching calls: `allow` or `deny`.'
                                type: string
                              httpVerb:
                                description: HTTP methods that the rule applies to.
                                items:
                                  type: string
                                type: array
                              name:
                                description: Path that the rule applies to. May contain wildcards.
                                type: string
                            required:
                            - name
                            - action
                            type: object
                          type: array
                        trustDomain:
                          description: Trust domain of the calling app.
                          type: string
                      required:
                      - appId
                      type: object
                    type: array
                  trustDomain:
                    description: Trust domain of the app.
                    type: string
                type: object
              api:
                description: Controls which Dapr APIs the sidecar serves.
                properties:
                  allowed:
                    description: |-
                      APIs to enable. If the list contains an API of one protocol, all unlisted APIs of that
                      protocol are disabled.
                    items:
                      description: Identifies one Dapr API of the sidecar.
                      properties:
                        name:
                          description: Name of the API.
                          type: string
                        protocol:
                          description: 'Protocol of the API: `http` or `grpc`. daprd ignores an entry without a protocol.'
                          type: string
                        version:
                          description: Version of the API.
                          type: string
                      required:
                      - name
                      - version
                      type: object
                    type: array
                  denied:
                    description: APIs to disable.
                    items:
                      description: Identifies one Dapr API of the sidecar.
                      properties:
                        name:
                          description: Name of the API.
                          type: string
                        protocol:
                          description: 'Protocol of the API: `http` or `grpc`. daprd ignores an entry without a protocol.'
                          type: string
                        version:
                          description: Version of the API.
                          type: string
                      required:
                      - name
                      - version
                      type: object
                    type: array
                type: object
              appHttpPipeline:
                description: Middleware for HTTP requests from the sidecar to the app.
                properties:
                  handlers:
                    description: Middleware to apply to each request, outermost first.
                    items:
                      description: One step of a pipeline, which references a middleware Component.
                      properties:
                        name:
                          description: Name of the middleware Component.
                          type: string
                        selector:
                          description: Selects the targets that the middleware applies to.
                          properties:
                            fields:
                              description: Field values that a target must have. All entries must match.
                              items:
                                description: A field and the value that it must have.
                                properties:
                                  field:
                                    description: Name of the field.
                                    type: string
                                  value:
                                    description: Value that the field must have.
                                    type: string
                                required:
                                - field
                                - value
                                type: object
                              type: array
                          required:
                          - fields
                          type: object
                        type:
                          description: Type of the middleware Component.
                          type: string
                      required:
                      - name
                      - type
                      type: object
                    type: array
                required:
                - handlers
                type: object
              components:
                description: Restricts the component types that the sidecar may load.
                properties:
                  deny:
                    description: Component types that sidecars must not load.
                    items:
                      type: string
                    type: array
                type: object
              features:
                description: Feature flags to enable or disable.
                items:
                  description: A feature flag.
                  properties:
                    enabled:
                      description: Enables the feature if true, and disables it if false.
                      type: boolean
                    name:
                      description: Name of the feature.
                      type: string
                  required:
                  - name
                  - enabled
                  type: object
                type: array
              httpPipeline:
                description: Middleware for requests to the sidecar's HTTP API.
                properties:
                  handlers:
                    description: Middleware to apply to each request, outermost first.
                    items:
                      description: One step of a pipeline, which references a middleware Component.
                      properties:
                        name:
                          description: Name of the middleware Component.
                          type: string
                        selector:
                          description: Selects the targets that the middleware applies to.
                          properties:
                            fields:
                              description: Field values that a target must have. All entries must match.
                              items:
                                description: A field and the value that it must have.
                                properties:
                                  field:
                                    description: Name of the field.
                                    type: string
                                  value:
                                    description: Value that the field must have.
                                    type: string
                                required:
                                - field
                                - value
                                type: object
                              type: array
                          required:
                          - fields
                          type: object
                        type:
                          description: Type of the middleware Component.
                          type: string
                      required:
                      - name
                      - type
                      type: object
                    type: array
                required:
                - handlers
                type: object
              logging:
                description: Logging settings of the sidecar.
                properties:
                  apiLogging:
                    description: Settings for logging calls to the Dapr API.
                    properties:
                      enabled:
                        description: Enables API logging. The sidecar's `--enable-api-logging` flag takes precedence.
                        type: boolean
                      obfuscateURLs:
                        description: If true, the sidecar logs the name of the route instead of the request path.
                        type: boolean
                      omitHealthChecks:
                        description: If true, health check requests are not logged.
                        type: boolean
                    type: object
                type: object
              metric:
                default:
                  enabled: true
                description: Metrics settings of the sidecar. `metrics` is another name for this field.
                properties:
                  enabled:
                    description: Enables metrics collection.
                    type: boolean
                  http:
                    description: Settings for HTTP request metrics.
                    properties:
                      excludeVerbs:
                        description: If true, the HTTP method is omitted from the labels.
                        type: boolean
                      increasedCardinality:
                        description: If true, each request path is recorded as a separate label value.
                        type: boolean
                      pathMatching:
                        description: Path patterns to record as label values, such as `/orders/{id}`.
                        items:
                          type: string
                        type: array
                    type: object
                  latencyDistributionBuckets:
                    description: Upper bounds of the latency histogram buckets, in milliseconds.
                    items:
                      type: integer
                    type: array
                  recordErrorCodes:
                    description: If true, the sidecar counts API errors by error code.
                    type: boolean
                  rules:
                    description: Rules that rewrite label values, one for each metric.
                    items:
                      description: A rule that rewrites the label values of one metric.
                      properties:
                        labels:
                          description: Labels whose values are rewritten.
                          items:
                            description: Rewrites the values of one label.
                            properties:
                              name:
                                description: Name of the label.
                                type: string
                              regex:
                                additionalProperties:
                                  type: string
                                description: |-
                                  Replacements to apply to the label's values. In each entry, the value is a regular
                                  expression, and the key is the text that replaces each match.
                                type: object
                            required:
                            - name
                            - regex
                            type: object
                          type: array
                        name:
                          description: Name of the metric.
                          type: string
                      required:
                      - name
                      - labels
                      type: object
                    type: array
                  workflow:
                    description: Settings for workflow metrics.
                    properties:
                      latencyDistributionBuckets:
                        description: Upper bounds of the latency histogram buckets, in multiples of `latencyDistributionUnits`.
                        items:
                          type: integer
                        type: array
                      latencyDistributionUnits:
                        description: Unit of `latencyDistributionBuckets`, as a Go duration. Defaults to `1ms`.
                        type: string
                    type: object
                required:
                - enabled
                type: object
              metrics:
                default:
                  enabled: true
                description: Metrics settings of the sidecar. `metric` is another name for this field.
                properties:
                  enabled:
                    description: Enables metrics collection.
                    type: boolean
                  http:
                    description: Settings for HTTP request metrics.
                    properties:
                      excludeVerbs:
                        description: If true, the HTTP method is omitted from the labels.
                        type: boolean
                      increasedCardinality:
                        description: If true, each request path is recorded as a separate label value.
                        type: boolean
                      pathMatching:
                        description: Path patterns to record as label values, such as `/orders/{id}`.
                        items:
                          type: string
                        type: array
                    type: object
                  latencyDistributionBuckets:
                    description: Upper bounds of the latency histogram buckets, in milliseconds.
                    items:
                      type: integer
                    type: array
                  recordErrorCodes:
                    description: If true, the sidecar counts API errors by error code.
                    type: boolean
                  rules:
                    description: Rules that rewrite label values, one for each metric.
                    items:
                      description: A rule that rewrites the label values of one metric.
                      properties:
                        labels:
                          description: Labels whose values are rewritten.
                          items:
                            description: Rewrites the values of one label.
                            properties:
                              name:
                                description: Name of the label.
                                type: string
                              regex:
                                additionalProperties:
                                  type: string
                                description: |-
                                  Replacements to apply to the label's values. In each entry, the value is a regular
                                  expression, and the key is the text that replaces each match.
                                type: object
                            required:
                            - name
                            - regex
                            type: object
                          type: array
                        name:
                          description: Name of the metric.
                          type: string
                      required:
                      - name
                      - labels
                      type: object
                    type: array
                  workflow:
                    description: Settings for workflow metrics.
                    properties:
                      latencyDistributionBuckets:
                        description: Upper bounds of the latency histogram buckets, in multiples of `latencyDistributionUnits`.
                        items:
                          type: integer
                        type: array
                      latencyDistributionUnits:
                        description: Unit of `latencyDistributionBuckets`, as a Go duration. Defaults to `1ms`.
                        type: string
                    type: object
                required:
                - enabled
                type: object
              mtls:
                description: Workload identity and mutual TLS settings.
                properties:
                  allowedClockSkew:
                    description: Tolerated clock skew between hosts, as a Go duration such as `15m`.
                    type: string
                  controlPlaneTrustDomain:
                    description: Trust domain of the control plane.
                    type: string
                  enabled:
                    description: Enables mutual TLS between sidecars. Mutual TLS is enabled if `mtls` is omitted.
                    type: boolean
                  sentryAddress:
                    description: Address of sentry, as `host:port`.
                    type: string
                  tokenValidators:
                    description: Additional token validators that sentry uses to authenticate certificate requests.
                    items:
                      description: A token validator that sentry uses to authenticate certificate requests.
                      properties:
                        name:
                          description: Name of the validator. Only `jwks` is supported.
                          enum:
                          - jwks
                          type: string
                        options:
                          description: Settings specific to the validator.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - name
                      type: object
                    type: array
                  workloadCertTTL:
                    description: Lifetime of a sidecar's certificate, as a Go duration such as `24h`.
                    type: string
                required:
                - enabled
                type: object
              nameResolution:
                description: Configures how the sidecar resolves app IDs to addresses.
                properties:
                  component:
                    description: Name of the name resolution component.
                    type: string
                  configuration:
                    description: Settings specific to the name resolution component.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  version:
                    description: Version of the name resolution component.
                    type: string
                required:
                - component
                type: object
              secrets:
                description: Restricts the secrets that the app may read.
                properties:
                  scopes:
                    description: Access rules, one for each secret store.
                    items:
                      description: The access rules for one secret store.
                      properties:
                        allowedSecrets:
                          description: Secrets that the app may read. If not empty, all other secrets are denied.
                          items:
                            type: string
                          type: array
                        defaultAccess:
                          description: |-
                            Default access to secrets that are in neither `allowedSecrets` nor `deniedSecrets`: `allow`
                            or `deny`.
                          type: string
                        deniedSecrets:
                          description: Secrets that the app must not read.
                          items:
                            type: string
                          type: array
                        storeName:
                          description: Name of the secret store.
                          type: string
                      required:
                      - storeName
                      type: object
                    type: array
                required:
                - scopes
                type: object
              tracing:
                description: Distributed tracing settings.
                properties:
                  otel:
                    description: Exports traces to an OpenTelemetry collector over OTLP.
                    properties:
                      endpointAddress:
                        description: Address of the collector, as `host:port`.
                        type: string
                      headers:
                        description: Headers to add to each export request.
                        items:
                          description: |-
                            A named value that is set inline, read from a secret, or read from an environment variable of
                            the sidecar.
                          properties:
                            envRef:
                              description: Name of the sidecar's environment variable that contains the value.
                              type: string
                            name:
                              description: Name of the property.
                              type: string
                            secretKeyRef:
                              description: Reference to the secret that contains the value.
                              properties:
                                key:
                                  description: Key within the secret. Defaults to the name of the secret.
                                  type: string
                                name:
                                  description: Name of the secret.
                                  type: string
                              required:
                              - name
                              type: object
                            value:
                              description: Inline value of the property. Any JSON value is accepted.
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - name
                          type: object
                        type: array
                      isSecure:
                        description: If true, the connection to the collector uses TLS.
                        type: boolean
                      protocol:
                        description: 'Protocol used to export traces: `grpc` or `http`.'
                        type: string
                      timeout:
                        description: Timeout of an export request, as a Go duration such as `30s`.
                        type: string
                    required:
                    - protocol
                    - endpointAddress
                    - isSecure
                    type: object
                  samplingRate:
                    description: Fraction of requests to trace, from 0 to 1.
                    type: string
                  stdout:
                    description: If true, the sidecar writes traces to standard output.
                    type: boolean
                  zipkin:
                    description: Exports traces to Zipkin.
                    properties:
                      endpointAddress:
                        description: URL of the Zipkin collector.
                        type: string
                    required:
                    - endpointAddress
                    type: object
                required:
                - samplingRate
                type: object
              wasm:
                description: Settings for WebAssembly components.
                properties:
                  strictSandbox:
                    description: If true, WebAssembly components have no access to real clocks or random numbers.
                    type: boolean
                type: object
              workflow:
                description: Concurrency limits and state retention for workflows.
                properties:
                  activityConcurrencyLimits:
                    description: Concurrency limits for individual activity names. Each limit applies across all replicas.
                    items:
                      description: The concurrency limit for one workflow or activity name.
                      properties:
                        maxConcurrent:
                          description: Maximum number of concurrent invocations across all replicas.
                          format: int32
                          type: integer
                        name:
                          description: Name of the workflow or the activity.
                          type: string
                      type: object
                    type: array
                  globalMaxConcurrentActivityInvocations:
                    description: Maximum number of concurrent activity invocations across all replicas. Unlimited if omitted.
                    format: int32
                    type: integer
                  globalMaxConcurrentWorkflowInvocations:
                    description: Maximum number of concurrent workflow invocations across all replicas. Unlimited if omitted.
                    format: int32
                    type: integer
                  maxConcurrentActivityInvocations:
                    description: Maximum number of concurrent activity invocations per sidecar. Unlimited if omitted.
                    format: int32
                    type: integer
                  maxConcurrentWorkflowInvocations:
                    description: Maximum number of concurrent workflow invocations per sidecar. Unlimited if omitted.
                    format: int32
                    type: integer
                  stateRetentionPolicy:
                    description: Retention periods for the state of finished workflows.
                    properties:
                      anyTerminal:
                        description: Retention period for workflows in any terminal state, as a Go duration.
                        type: string
                      completed:
                        description: Retention period for completed workflows, as a Go duration.
                        type: string
                      failed:
                        description: Retention period for failed workflows, as a Go duration.
                        type: string
                      terminated:
                        description: Retention period for terminated workflows, as a Go duration.
                        type: string
                    type: object
                  workflowConcurrencyLimits:
                    description: Concurrency limits for individual workflow names. Each limit applies across all replicas.
                    items:
                      description: The concurrency limit for one workflow or activity name.
                      properties:
                        maxConcurrent:
                          description: Maximum number of concurrent invocations across all replicas.
                          format: int32
                          type: integer
                        name:
                          description: Name of the workflow or the activity.
                          type: string
                      type: object
                    type: array
                type: object
            type: object
          status:
            description: Conditions that the operator reports for this Configuration.
            properties:
              conditions:
                description: Conditions of the resource, with at most one entry per type.
                items:
                  description: The state of one aspect of a resource.
                  properties:
                    lastTransitionTime:
                      description: Time at which the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Human-readable explanation of the status, including how to fix a problem.
                      type: string
                    observedGeneration:
                      description: Generation of the resource that this condition describes.
                      type: integer
                    reason:
                      description: Machine-readable reason for the status, such as `SecretNotFound`.
                      type: string
                    status:
                      description: 'Status of the condition: `True`, `False` or `Unknown`.'
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      description: Type of the condition, such as `Valid`.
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
              observedGeneration:
                description: |-
                  Generation of the resource that the operator has checked. Set only with the Helm value
                  `dapr_operator.resourceStatus.strictReadiness`. Each condition always has its own generation.
                type: integer
            type: object
        type: object
    served: true
    storage: true
    subresources:
      status: {}
