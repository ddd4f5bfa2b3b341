apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: resiliencies.dapr.io
spec:
  group: dapr.io
  names:
    kind: Resiliency
    listKind: ResiliencyList
    plural: resiliencies
    singular: resiliency
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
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
        description: |-
          A Resiliency resource defines timeout, retry and circuit breaker policies, and applies these
          policies to apps, actors and components.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          scopes:
            description: |-
              App IDs whose sidecars use these policies. If empty, the policies apply to all apps in the
              namespace.
            items:
              type: string
            type: array
          spec:
            description: Resiliency policies and the targets that they apply to.
            properties:
              policies:
                description: Named timeout, retry and circuit breaker policies.
                properties:
                  circuitBreakers:
                    additionalProperties:
                      description: A circuit breaker, which temporarily rejects calls to a failing target.
                      properties:
                        interval:
                          description: Interval at which a closed circuit breaker resets its counters, as a Go duration.
                          type: string
                        maxRequests:
                          description: Maximum number of calls allowed while the circuit breaker is half-open.
                          type: integer
                        timeout:
                          description: Time that the circuit breaker stays open before it becomes half-open, as a Go duration.
                          type: string
                        trip:
                          description: |-
                            CEL expression that opens the circuit breaker when it evaluates to true. For example:
                            `consecutiveFailures > 5`.
                          type: string
                      type: object
                    description: Circuit breaker policies by name.
                    type: object
                  retries:
                    additionalProperties:
                      description: A policy for retrying failed calls.
                      properties:
                        duration:
                          description: Delay between attempts, as a Go duration such as `5s`.
                          type: string
                        matching:
                          description: Restricts retries to responses with specific status codes.
                          properties:
                            gRPCStatusCodes:
                              description: gRPC status codes to retry, as comma-separated codes and ranges such as `4,8-14`.
                              type: string
                            httpStatusCodes:
                              description: HTTP status codes to retry, as comma-separated codes and ranges such as `429,500-599`.
                              type: string
                          type: object
                        maxInterval:
                          description: Maximum delay between attempts of an `exponential` policy, as a Go duration.
                          type: string
                        maxRetries:
                          description: Maximum number of retries. -1 means unlimited.
                          type: integer
                        policy:
                          description: 'Backoff strategy: `constant` or `exponential`.'
                          type: string
                      type: object
                    description: Retry policies by name.
                    type: object
                  timeouts:
                    additionalProperties:
                      type: string
                    description: Timeouts by policy name, as Go durations such as `5s`.
                    type: object
                type: object
              targets:
                description: Apps, actors and components that the policies apply to.
                properties:
                  actors:
                    additionalProperties:
                      description: Policies for calls to the actors of one type.
                      properties:
                        circuitBreaker:
                          description: Name of a circuit breaker in `spec.policies.circuitBreakers`.
                          type: string
                        circuitBreakerCacheSize:
                          description: Maximum number of circuit breakers to cache.
                          type: integer
                        circuitBreakerScope:
                          description: 'Scope of a circuit breaker: `id` (one per actor ID), `type` (one per actor type) or `both`.'
                          type: string
                        retry:
                          description: Name of a retry policy in `spec.policies.retries`.
                          type: string
                        timeout:
                          description: Name of a timeout in `spec.policies.timeouts`.
                          type: string
                      type: object
                    description: Policies for actor calls, by actor type.
                    type: object
                  apps:
                    additionalProperties:
                      description: Policies for calls to an app.
                      properties:
                        circuitBreaker:
                          description: Name of a circuit breaker in `spec.policies.circuitBreakers`.
                          type: string
                        circuitBreakerCacheSize:
                          description: |-
                            Maximum number of circuit breakers to cache. Each host of the app has its own circuit
                            breaker.
                          type: integer
                        retry:
                          description: Name of a retry policy in `spec.policies.retries`.
                          type: string
                        timeout:
                          description: Name of a timeout in `spec.policies.timeouts`.
                          type: string
                      type: object
                    description: Policies for service invocation, keyed by the ID of the invoked app.
                    type: object
                  components:
                    additionalProperties:
                      description: Policies for calls to and from a component.
                      properties:
                        inbound:
                          description: Policies for calls from the component to the app.
                          properties:
                            circuitBreaker:
                              description: Name of a circuit breaker in `spec.policies.circuitBreakers`.
                              type: string
                            retry:
                              description: Name of a retry policy in `spec.policies.retries`.
                              type: string
                            timeout:
                              description: Name of a timeout in `spec.policies.timeouts`.
                              type: string
                          type: object
                        outbound:
                          description: Policies for calls from the sidecar to the component.
                          properties:
                            circuitBreaker:
                              description: Name of a circuit breaker in `spec.policies.circuitBreakers`.
                              type: string
                            retry:
                              description: Name of a retry policy in `spec.policies.retries`.
                              type: string
                            timeout:
                              description: Name of a timeout in `spec.policies.timeouts`.
                              type: string
                          type: object
                      type: object
                    description: Policies for components, by component name.
                    type: object
                type: object
            required:
            - policies
            - targets
            type: object
          status:
            description: Conditions that the operator reports for this Resiliency.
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
