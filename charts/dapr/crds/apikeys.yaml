apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: apikeys.trilby.dev
spec:
  group: trilby.dev
  names:
    kind: ApiKey
    listKind: ApiKeyList
    plural: apikeys
    singular: apikey
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.appId
      name: App
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.status!="True")].reason
      name: Problem
      type: string
    - jsonPath: .status.url
      name: URL
      type: string
    - jsonPath: .status.expiresAt
      name: Expires
      type: string
    - jsonPath: .status.lastUsed
      name: Last used
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          An `ApiKey` lets a client without a sidecar use the Dapr API of an app. Trilby writes the
          client's environment variables to a Secret with the same name. Delete the `ApiKey` to revoke it.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The app, lifetime, limits and permissions of the key.
            properties:
              actorTypes:
                description: |-
                  The actor types that the key may host and call, and whose state, timers and reminders it may
                  use. To host actors, the key also needs `receive`.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - message: actor types that start with dapr.internal belong to daprd; a key can run workflows without them
                    rule: '!self.startsWith(''dapr.internal'')'
                maxItems: 100
                type: array
                x-kubernetes-list-type: set
              allow:
                description: |-
                  Additional permissions. A target needs `OwnApp` if it is the key's own app, and
                  `OtherNamespaces` if it is in another namespace. `Urls` allows the invocation of any URL.
                  `CrossAppWorkflows` lets workflows run activities and child workflows in the targets, and
                  allows reruns. `KubernetesSecrets` allows the use of the built-in secret store `kubernetes`.
                  `StateQueries` allows queries, which cover the data of all apps in a state store.
                items:
                  enum:
                  - Urls
                  - OtherNamespaces
                  - KubernetesSecrets
                  - OwnApp
                  - CrossAppWorkflows
                  - StateQueries
                  type: string
                type: array
                x-kubernetes-list-type: set
              appId:
                description: |-
                  App ID as which the key's clients use Dapr. Trilby creates a shared instance for the app if
                  there is none. Cannot be changed.
                maxLength: 253
                type: string
                x-kubernetes-validations:
                - message: 'appId must consist of at most 50 lowercase letters, digits and hyphens, and must start and end with a letter or digit: choose another app ID'
                  rule: self.size() <= 50 && self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              buildingBlocks:
                description: The building blocks that the key may call. If absent, the key may call all of them.
                items:
                  enum:
                  - actors
                  - bindings
                  - configuration
                  - conversation
                  - crypto
                  - invoke
                  - jobs
                  - lock
                  - pubsub
                  - secrets
                  - state
                  - workflows
                  type: string
                type: array
                x-kubernetes-list-type: set
              expiresAfter:
                description: |-
                  Lifetime of the key, counted from its creation, in hours, minutes and seconds. Defaults to
                  `2160h` (90 days). Use `never` for a key that does not expire.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: expiresAfter must be a positive duration in hours, minutes and seconds, such as 720h or 1h30m, or the word never
                  rule: self == 'never' || self.matches('^([0-9]{1,6}h)?([0-9]{1,6}m)?([0-9]{1,6}s)?$') && self.matches('[1-9]')
              limits:
                default: {}
                description: Limits of the key. They apply to each replica of the shared instance separately.
                properties:
                  concurrent:
                    default: 50
                    description: Maximum number of concurrent requests and streams, from 1 to 1000.
                    format: int32
                    maximum: 1000.0
                    minimum: 0.0
                    type: integer
                    x-kubernetes-validations:
                    - message: 'limits.concurrent 0 would refuse every call: delete the key instead'
                      rule: self != 0
                  requestsPerSecond:
                    default: 100
                    description: |-
                      Maximum number of requests per second, from 1 to 100000. A stream counts as one request.
                      The limit does not apply to the work items and results of workflow workers.
                    format: int32
                    maximum: 100000.0
                    minimum: 0.0
                    type: integer
                    x-kubernetes-validations:
                    - message: 'limits.requestsPerSecond 0 would refuse every call: delete the key instead'
                      rule: self != 0
                type: object
              receive:
                description: |-
                  If set, clients with this key may use `trilby connect` to receive the app's invocations,
                  messages, binding events, jobs and actor calls.
                properties:
                  protocol:
                    default: http
                    description: Protocol of the receiving process. If the app also has pods, it must match their protocol.
                    enum:
                    - http
                    - h2c
                    - grpc
                    type: string
                type: object
              targets:
                description: The apps and actor types that the key may call. If absent, the key may call none.
                properties:
                  actorTypes:
                    description: The actor types whose methods the key may call, in addition to those that it may host.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: actor types that start with dapr.internal belong to daprd; a key can run workflows without them
                        rule: '!self.startsWith(''dapr.internal'')'
                    maxItems: 100
                    type: array
                    x-kubernetes-list-type: set
                  apps:
                    description: |-
                      The apps and `HTTPEndpoint`s that the key may invoke. With the permission
                      `CrossAppWorkflows`, its workflows may also run activities and child workflows in these apps.
                    items:
                      description: An app that a key may invoke.
                      properties:
                        id:
                          description: |-
                            An app ID, the name of an `HTTPEndpoint`, or an app ID and a namespace as in
                            `billing.finance`.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: id must be an app ID such as billing, or an app ID and a namespace such as billing.finance; list each app, because wildcards are not supported
                            rule: self.matches('^[A-Za-z0-9_-]+([.][a-z0-9-]+)?$')
                        pathPrefixes:
                          description: |-
                            The paths that the key may invoke. `/invoices` matches `/invoices` and `/invoices/7`, but not
                            `/invoices-old`. If absent, the key may invoke every path, including the routes of the app's
                            subscriptions and input bindings.
                          items:
                            maxLength: 200
                            type: string
                            x-kubernetes-validations:
                            - message: a path prefix must start with / and have no wildcard, query or percent encoding; /invoices also matches the paths below it
                              rule: self.matches('^/[^*?#%]*$')
                          maxItems: 20
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: set
                      required:
                      - id
                      type: object
                    maxItems: 100
                    type: array
                    x-kubernetes-list-map-keys:
                    - id
                    x-kubernetes-list-type: map
                type: object
            required:
            - appId
            type: object
            x-kubernetes-validations:
            - message: 'appId is immutable: create an ApiKey for the new app ID and delete this one'
              rule: self.appId == oldSelf.appId
          status:
            default:
              observedGeneration: -1
            description: Observed state of the key.
            properties:
              conditions:
                description: |-
                  Conditions of the key: `Ready` (clients can use the key), `Exposed` (the Gateway routes to the
                  app; only if a Gateway is configured) and `CanReceive` (only if `spec.receive` is set).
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
              configuration:
                description: |-
                  Name of the Configuration that restricts the key's shared instance. If that instance is
                  deleted, Trilby creates the next one with this Configuration.
                type: string
              digest:
                description: |-
                  SHA-256 digest of the key's token, in hexadecimal. The shared instance accepts the token that
                  has this digest. Absent until the token is issued.
                type: string
              expiresAt:
                description: Time at which the key expires. Absent if the key never expires.
                format: date-time
                type: string
              lastUsed:
                description: Start of the last hour in which a client used the key. Absent if the key was never used.
                format: date-time
                type: string
              observedGeneration:
                description: Generation of the `ApiKey` that this status describes.
                type: integer
              url:
                description: URL of the Dapr HTTP API for this key.
                type: string
            type: object
        type: object
        x-kubernetes-validations:
        - message: 'an ApiKey needs an app: set spec.appId'
          rule: has(self.spec)
        - message: 'names that end in -shared-token are reserved for the Secrets of shared instances: choose another name'
          rule: '!self.metadata.name.endsWith(''-shared-token'')'
    served: true
    storage: true
    subresources:
      status: {}
