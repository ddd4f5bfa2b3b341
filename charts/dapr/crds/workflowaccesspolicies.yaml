apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: workflowaccesspolicies.dapr.io
spec:
  group: dapr.io
  names:
    kind: WorkflowAccessPolicy
    listKind: WorkflowAccessPolicyList
    plural: workflowaccesspolicies
    singular: workflowaccesspolicy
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
          A `WorkflowAccessPolicy` protects the apps listed in `scopes`. It controls which calling apps
          may operate on the workflows and activities of the protected apps.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          scopes:
            description: App IDs that this policy protects. If empty, it protects all apps in the namespace.
            items:
              type: string
            type: array
          spec:
            description: Access rules of the policy. An operation is denied unless a rule allows it.
            properties:
              rules:
                description: Access rules. An operation is allowed if at least one rule matches it.
                items:
                  description: A rule that grants a set of apps access to workflows and activities.
                  properties:
                    activities:
                      description: Activities that the callers may schedule.
                      items:
                        description: A rule that allows callers to schedule the activities with a matching name.
                        properties:
                          name:
                            description: Name of the activity, or a glob pattern.
                            maxLength: 256
                            minLength: 1
                            type: string
                          requires:
                            description: Events that the caller's workflow history must contain, in this order.
                            items:
                              description: An event that the caller's workflow history must contain.
                              properties:
                                appID:
                                  description: App ID of the app that produced the event.
                                  maxLength: 256
                                  minLength: 1
                                  type: string
                                eventType:
                                  description: Type of the history event.
                                  enum:
                                  - activity.started
                                  - activity.completed
                                  - workflow.started
                                  - workflow.completed
                                  - event.raised
                                  type: string
                                name:
                                  description: Name of the activity, the workflow or the raised event.
                                  maxLength: 256
                                  minLength: 1
                                  type: string
                              required:
                              - eventType
                              - name
                              - appID
                              type: object
                            maxItems: 20
                            type: array
                        required:
                        - name
                        type: object
                      maxItems: 100
                      type: array
                    callers:
                      description: Calling apps that the rule applies to.
                      items:
                        description: A calling app.
                        properties:
                          appID:
                            description: App ID of the calling app.
                            maxLength: 256
                            minLength: 1
                            type: string
                        required:
                        - appID
                        type: object
                      maxItems: 100
                      minItems: 1
                      type: array
                    workflows:
                      description: Workflows that the callers may operate on.
                      items:
                        description: A rule that allows operations on the workflows with a matching name.
                        properties:
                          name:
                            description: Name of the workflow, or a glob pattern.
                            maxLength: 256
                            minLength: 1
                            type: string
                          operations:
                            description: Operations that the callers may perform on the workflow.
                            items:
                              description: An operation on a workflow.
                              enum:
                              - schedule
                              - terminate
                              - raise
                              - pause
                              - resume
                              - purge
                              - get
                              - rerun
                              type: string
                            maxItems: 8
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                          requires:
                            description: Events that the caller's workflow history must contain, in this order.
                            items:
                              description: An event that the caller's workflow history must contain.
                              properties:
                                appID:
                                  description: App ID of the app that produced the event.
                                  maxLength: 256
                                  minLength: 1
                                  type: string
                                eventType:
                                  description: Type of the history event.
                                  enum:
                                  - activity.started
                                  - activity.completed
                                  - workflow.started
                                  - workflow.completed
                                  - event.raised
                                  type: string
                                name:
                                  description: Name of the activity, the workflow or the raised event.
                                  maxLength: 256
                                  minLength: 1
                                  type: string
                              required:
                              - eventType
                              - name
                              - appID
                              type: object
                            maxItems: 20
                            type: array
                        required:
                        - name
                        - operations
                        type: object
                        x-kubernetes-validations:
                        - message: requires is allowed only if schedule is the only entry in operations
                          rule: '!has(self.requires) || self.requires.size() == 0 || (self.operations.size() == 1 && self.operations[0] == ''schedule'')'
                      maxItems: 100
                      type: array
                  required:
                  - callers
                  type: object
                  x-kubernetes-validations:
                  - message: a rule must have at least one entry in workflows or activities
                    rule: (has(self.workflows) && self.workflows.size() > 0) || (has(self.activities) && self.activities.size() > 0)
                maxItems: 100
                type: array
            type: object
          status:
            description: Conditions that the operator reports for this `WorkflowAccessPolicy`.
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
