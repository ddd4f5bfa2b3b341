apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: components.dapr.io
spec:
  group: dapr.io
  names:
    kind: Component
    listKind: ComponentList
    plural: components
    singular: component
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.type
      name: Type
      type: string
    - jsonPath: .status.conditions[?(@.type=="SecretsResolved")].status
      name: Secrets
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
        description: |-
          A Component configures a building block that sidecars load, such as a state store, a pub/sub
          broker or a binding.
        properties:
          apiVersion:
            type: string
          auth:
            description: Secret store that resolves the secret references in `spec.metadata`.
            properties:
              secretStore:
                description: Name of a secret store Component. An empty value or `kubernetes` selects Kubernetes Secrets.
                type: string
            required:
            - secretStore
            type: object
          kind:
            type: string
          metadata:
            type: object
          scopes:
            description: App IDs that may load this component. If empty, all apps in the namespace load it.
            items:
              type: string
            type: array
          spec:
            description: Type, version and settings of the component.
            properties:
              ignoreErrors:
                description: If true, the sidecar keeps running when the component fails to initialize.
                type: boolean
              initTimeout:
                description: Timeout for initializing the component, as a Go duration such as `30s`.
                type: string
              metadata:
                description: Settings specific to the component type. Some types need none.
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
              type:
                description: Type of the component in the form `<category>.<implementation>`, such as `state.redis`.
                type: string
              version:
                description: Version of the implementation. Defaults to `v1`.
                type: string
            required:
            - type
            type: object
          status:
            description: Conditions that the operator reports for this Component.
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
