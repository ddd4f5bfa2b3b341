apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: mcpservers.dapr.io
spec:
  group: dapr.io
  names:
    kind: MCPServer
    listKind: MCPServerList
    plural: mcpservers
    singular: mcpserver
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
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
          An `MCPServer` describes a Model Context Protocol (MCP) server. Workflows can call the server's
          tools.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          scopes:
            description: App IDs that may use this MCP server. If empty, all apps in the namespace may use it.
            items:
              type: string
            type: array
          spec:
            description: Endpoint, middleware and catalog entry of the MCP server.
            properties:
              catalog:
                description: Descriptive information about the MCP server, such as its purpose and owner.
                properties:
                  description:
                    description: Description of the MCP server's purpose.
                    type: string
                  displayName:
                    description: Human-readable name of the MCP server.
                    type: string
                  links:
                    additionalProperties:
                      type: string
                    description: URLs of related pages, by name.
                    type: object
                  owner:
                    description: Team that maintains the MCP server.
                    properties:
                      contact:
                        description: Contact information of the team.
                        type: string
                      team:
                        description: Name of the team.
                        type: string
                    type: object
                  tags:
                    description: Keywords for finding the MCP server.
                    items:
                      type: string
                    type: array
                type: object
              endpoint:
                description: Transport used to connect to the MCP server. Set exactly one of its fields.
                properties:
                  sse:
                    description: Connects with HTTP and server-sent events (SSE).
                    properties:
                      auth:
                        description: Authentication settings for requests to the MCP server.
                        properties:
                          oauth2:
                            description: Authenticates with the OAuth 2.0 client credentials flow.
                            properties:
                              audience:
                                description: Audience to request for the access token.
                                type: string
                              clientID:
                                description: OAuth 2.0 client ID.
                                type: string
                              issuer:
                                description: URL of the token endpoint.
                                minLength: 1
                                type: string
                              scopes:
                                description: Scopes to request for the access token.
                                items:
                                  type: string
                                type: array
                              secretKeyRef:
                                description: Reference to the secret that contains the client secret.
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
                            required:
                            - issuer
                            type: object
                          secretStore:
                            description: Name of a secret store Component. An empty value or `kubernetes` selects Kubernetes Secrets.
                            type: string
                          spiffe:
                            description: Authenticates with the sidecar's SPIFFE identity.
                            properties:
                              jwt:
                                description: Sends a SPIFFE JWT (JWT-SVID) in a request header.
                                properties:
                                  audience:
                                    description: Audience of the token.
                                    minLength: 1
                                    type: string
                                  header:
                                    description: Name of the header that carries the token.
                                    minLength: 1
                                    type: string
                                  headerValuePrefix:
                                    description: Text to put before the token in the header value, such as an authentication scheme.
                                    type: string
                                required:
                                - header
                                - audience
                                type: object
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
                      protocolVersion:
                        description: MCP protocol version to require.
                        type: string
                      timeout:
                        description: Timeout of each call, as a Go duration such as `30s`.
                        type: string
                      url:
                        description: URL of the MCP server.
                        minLength: 1
                        type: string
                    required:
                    - url
                    type: object
                  stdio:
                    description: |-
                      Runs the MCP server as a child process of the sidecar and connects over standard input and
                      output.
                    properties:
                      args:
                        description: Arguments of the command.
                        items:
                          type: string
                        type: array
                      command:
                        description: Command that starts the MCP server.
                        minLength: 1
                        type: string
                      env:
                        description: Environment variables of the command.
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
                    - command
                    type: object
                  streamableHTTP:
                    description: Connects with the Streamable HTTP transport.
                    properties:
                      auth:
                        description: Authentication settings for requests to the MCP server.
                        properties:
                          oauth2:
                            description: Authenticates with the OAuth 2.0 client credentials flow.
                            properties:
                              audience:
                                description: Audience to request for the access token.
                                type: string
                              clientID:
                                description: OAuth 2.0 client ID.
                                type: string
                              issuer:
                                description: URL of the token endpoint.
                                minLength: 1
                                type: string
                              scopes:
                                description: Scopes to request for the access token.
                                items:
                                  type: string
                                type: array
                              secretKeyRef:
                                description: Reference to the secret that contains the client secret.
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
                            required:
                            - issuer
                            type: object
                          secretStore:
                            description: Name of a secret store Component. An empty value or `kubernetes` selects Kubernetes Secrets.
                            type: string
                          spiffe:
                            description: Authenticates with the sidecar's SPIFFE identity.
                            properties:
                              jwt:
                                description: Sends a SPIFFE JWT (JWT-SVID) in a request header.
                                properties:
                                  audience:
                                    description: Audience of the token.
                                    minLength: 1
                                    type: string
                                  header:
                                    description: Name of the header that carries the token.
                                    minLength: 1
                                    type: string
                                  headerValuePrefix:
                                    description: Text to put before the token in the header value, such as an authentication scheme.
                                    type: string
                                required:
                                - header
                                - audience
                                type: object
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
                      protocolVersion:
                        description: MCP protocol version to require.
                        type: string
                      timeout:
                        description: Timeout of each call, as a Go duration such as `30s`.
                        type: string
                      url:
                        description: URL of the MCP server.
                        minLength: 1
                        type: string
                    required:
                    - url
                    type: object
                type: object
                x-kubernetes-validations:
                - message: set exactly one of streamableHTTP, sse and stdio
                  rule: '[has(self.streamableHTTP), has(self.sse), has(self.stdio)].exists_one(set, set)'
              ignoreErrors:
                description: If true, the sidecar keeps running when it fails to set up the MCP server.
                type: boolean
              middleware:
                description: |-
                  Workflows to run before and after requests to the MCP server. The workflows in each list run
                  in order. If a workflow fails, the request is aborted.
                properties:
                  afterCallTool:
                    description: Workflows to run after each tool call.
                    items:
                      description: A workflow that inspects, and may modify, a request or its result.
                      properties:
                        mutate:
                          description: |-
                            If true, the workflow's output replaces the data that the workflow received: either the tool
                            arguments or the result of the request.
                          type: boolean
                        workflow:
                          description: Workflow to run.
                          properties:
                            appID:
                              description: App ID of the app that hosts the workflow. Defaults to the calling app.
                              type: string
                            workflowName:
                              description: Name of the workflow.
                              minLength: 1
                              type: string
                          required:
                          - workflowName
                          type: object
                      required:
                      - workflow
                      type: object
                    type: array
                  afterListTools:
                    description: Workflows to run after each request to list the tools.
                    items:
                      description: A workflow that inspects, and may modify, a request or its result.
                      properties:
                        mutate:
                          description: |-
                            If true, the workflow's output replaces the data that the workflow received: either the tool
                            arguments or the result of the request.
                          type: boolean
                        workflow:
                          description: Workflow to run.
                          properties:
                            appID:
                              description: App ID of the app that hosts the workflow. Defaults to the calling app.
                              type: string
                            workflowName:
                              description: Name of the workflow.
                              minLength: 1
                              type: string
                          required:
                          - workflowName
                          type: object
                      required:
                      - workflow
                      type: object
                    type: array
                  beforeCallTool:
                    description: Workflows to run before each tool call.
                    items:
                      description: A workflow that inspects, and may modify, a request or its result.
                      properties:
                        mutate:
                          description: |-
                            If true, the workflow's output replaces the data that the workflow received: either the tool
                            arguments or the result of the request.
                          type: boolean
                        workflow:
                          description: Workflow to run.
                          properties:
                            appID:
                              description: App ID of the app that hosts the workflow. Defaults to the calling app.
                              type: string
                            workflowName:
                              description: Name of the workflow.
                              minLength: 1
                              type: string
                          required:
                          - workflowName
                          type: object
                      required:
                      - workflow
                      type: object
                    type: array
                  beforeListTools:
                    description: Workflows to run before each request to list the tools.
                    items:
                      description: A workflow that inspects a request.
                      properties:
                        workflow:
                          description: Workflow to run.
                          properties:
                            appID:
                              description: App ID of the app that hosts the workflow. Defaults to the calling app.
                              type: string
                            workflowName:
                              description: Name of the workflow.
                              minLength: 1
                              type: string
                          required:
                          - workflowName
                          type: object
                      required:
                      - workflow
                      type: object
                    type: array
                type: object
            required:
            - endpoint
            type: object
          status:
            description: Conditions that the operator reports for this `MCPServer`.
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
