apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: httpendpoints.dapr.io
spec:
  group: dapr.io
  names:
    kind: HTTPEndpoint
    listKind: HTTPEndpointList
    plural: httpendpoints
    singular: httpendpoint
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.baseUrl
      name: URL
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
          An `HTTPEndpoint` describes an HTTP service that has no sidecar. Apps can invoke the service by
          name.
        properties:
          apiVersion:
            type: string
          auth:
            description: Secret store that resolves the secret references in `spec`.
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
            description: App IDs that may invoke this endpoint. If empty, all apps in the namespace may invoke it.
            items:
              type: string
            type: array
          spec:
            description: URL and connection settings of the service.
            properties:
              baseUrl:
                description: Base URL of the service. The invoked path is appended to it.
                type: string
              clientTLS:
                description: TLS settings for connections to the service.
                properties:
                  certificate:
                    description: PEM-encoded client certificate that the sidecar presents.
                    properties:
                      secretKeyRef:
                        description: Reference to the secret that contains the PEM document.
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
                        description: Inline PEM document.
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                  privateKey:
                    description: PEM-encoded private key of the client certificate.
                    properties:
                      secretKeyRef:
                        description: Reference to the secret that contains the PEM document.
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
                        description: Inline PEM document.
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                  renegotiation:
                    default: Never
                    description: |-
                      Controls whether the server may request TLS renegotiation: never, once per connection, or
                      repeatedly.
                    enum:
                    - Never
                    - OnceAsClient
                    - FreelyAsClient
                    type: string
                  rootCA:
                    description: PEM-encoded CA certificates used to verify the server's certificate.
                    properties:
                      secretKeyRef:
                        description: Reference to the secret that contains the PEM document.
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
                        description: Inline PEM document.
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                type: object
              headers:
                description: Headers to add to each request.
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
            required:
            - baseUrl
            type: object
          status:
            description: Conditions that the operator reports for this `HTTPEndpoint`.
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
