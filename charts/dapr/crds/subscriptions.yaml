apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: subscriptions.dapr.io
spec:
  conversion:
    strategy: Webhook
    webhook:
      clientConfig:
        service:
          name: dapr-webhook
          namespace: dapr-system
          path: /convert
      conversionReviewVersions:
      - v1
      - v2alpha1
  group: dapr.io
  names:
    kind: Subscription
    listKind: SubscriptionList
    plural: subscriptions
    singular: subscription
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.pubsubname
      name: PubSub
      type: string
    - jsonPath: .spec.topic
      name: Topic
      type: string
    - jsonPath: .status.conditions[?(@.type=="ScopesMatched")].status
      name: Scopes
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
        description: A Subscription delivers the events of a pub/sub topic to one path of an app.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          scopes:
            description: App IDs that subscribe to the topic. If empty, all apps in the namespace subscribe.
            items:
              type: string
            type: array
          spec:
            description: Topic to subscribe to, and the app's path that receives the events.
            properties:
              bulkSubscribe:
                description: Settings for delivering events in batches.
                properties:
                  enabled:
                    description: Enables delivery in batches.
                    type: boolean
                  maxAwaitDurationMs:
                    description: Maximum time to wait for a batch to fill, in milliseconds.
                    format: int32
                    type: integer
                  maxMessagesCount:
                    description: Maximum number of events in a batch.
                    format: int32
                    type: integer
                required:
                - enabled
                type: object
              deadLetterTopic:
                description: Topic to which undeliverable events are forwarded.
                type: string
              metadata:
                additionalProperties:
                  type: string
                description: Subscription settings to pass to the pub/sub component.
                type: object
              pubsubname:
                description: Name of the pub/sub Component.
                type: string
              route:
                description: The app's URL path to which every event is delivered.
                type: string
              topic:
                description: Topic to subscribe to.
                type: string
            required:
            - pubsubname
            - topic
            - route
            type: object
          status:
            description: Conditions that the operator reports for this Subscription.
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
    storage: false
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.pubsubname
      name: PubSub
      type: string
    - jsonPath: .spec.topic
      name: Topic
      type: string
    - jsonPath: .status.conditions[?(@.type=="ScopesMatched")].status
      name: Scopes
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
    name: v2alpha1
    schema:
      openAPIV3Schema:
        description: |-
          A Subscription delivers the events of a pub/sub topic to an app. Routing rules select the path
          that receives each event.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          scopes:
            description: App IDs that subscribe to the topic. If empty, all apps in the namespace subscribe.
            items:
              type: string
            type: array
          spec:
            description: Topic to subscribe to, and the routes that deliver the events to the app.
            properties:
              bulkSubscribe:
                description: Settings for delivering events in batches.
                properties:
                  enabled:
                    description: Enables delivery in batches.
                    type: boolean
                  maxAwaitDurationMs:
                    description: Maximum time to wait for a batch to fill, in milliseconds.
                    format: int32
                    type: integer
                  maxMessagesCount:
                    description: Maximum number of events in a batch.
                    format: int32
                    type: integer
                required:
                - enabled
                type: object
              deadLetterTopic:
                description: Topic to which undeliverable events are forwarded.
                type: string
              metadata:
                additionalProperties:
                  type: string
                description: Subscription settings to pass to the pub/sub component.
                type: object
              pubsubname:
                description: Name of the pub/sub Component.
                type: string
              routes:
                description: Routes that select which path of the app receives each event.
                properties:
                  default:
                    description: Path for events that no rule matches.
                    type: string
                  rules:
                    description: Routing rules, evaluated in order. The first matching rule is used.
                    items:
                      description: A rule that routes matching events to a path.
                      properties:
                        match:
                          description: CEL expression that an event must match, such as `event.type == "order"`.
                          type: string
                        path:
                          description: The app's URL path to which matching events are delivered.
                          type: string
                      required:
                      - path
                      type: object
                    type: array
                type: object
              topic:
                description: Topic to subscribe to.
                type: string
            required:
            - pubsubname
            - topic
            - routes
            type: object
          status:
            description: Conditions that the operator reports for this Subscription.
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
