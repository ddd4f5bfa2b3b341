apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    trilby.dev/version: 1.18.12-trilby.1.1
  labels:
    app.kubernetes.io/part-of: dapr
  name: sidecarrollouts.trilby.dev
spec:
  group: trilby.dev
  names:
    kind: SidecarRollout
    listKind: SidecarRolloutList
    plural: sidecarrollouts
    singular: sidecarrollout
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.image
      name: Image
      type: string
    - jsonPath: .status.workloads.updated
      name: Updated
      type: integer
    - jsonPath: .status.workloads.remaining
      name: Remaining
      type: integer
    - jsonPath: .status.workloads.skipped
      name: Skipped
      type: integer
    - jsonPath: .status.message
      name: Message
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          A `SidecarRollout` reports how the rollout controller moves workloads to the sidecar image of the
          Helm release. The controller creates this resource.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Controls for the rollout. `trilby rollout` sets these fields.
            properties:
              abortedImage:
                description: If this is the image that is being rolled out, updated workloads return to the default image.
                type: string
              attempt:
                description: Change this number to continue a halted rollout, and to retry the excluded workloads.
                format: int32
                type: integer
              paused:
                description: |-
                  If true, no further restart begins, not even for an abort or for root certificates that
                  expire. Restarts in progress continue.
                type: boolean
            type: object
          status:
            description: Progress of the rollout.
            properties:
              attempt:
                description: Value of `spec.attempt` that this status describes.
                format: int32
                type: integer
              conditions:
                description: 'Conditions of the rollout: `Ready`, `Stalled` and `Complete`.'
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
              controlPlaneRevision:
                description: Revision of the control plane, from the Helm values.
                type: string
              defaultImage:
                description: Image for workloads that the rollout has not reached.
                type: string
              defaultWindow:
                description: Maintenance window of namespaces that set none, from the Helm values.
                type: string
              excluded:
                description: |-
                  Workloads and namespaces that are not restarted again until the image or `spec.attempt`
                  changes. New root certificates also remove the entries that are not due to a health gate.
                items:
                  description: A problem of a workload.
                  properties:
                    message:
                      description: Description of the problem.
                      type: string
                    reason:
                      description: Machine-readable name of the problem.
                      type: string
                    workload:
                      description: The affected workload.
                      properties:
                        kind:
                          description: Kind of the workload, such as `Deployment`.
                          type: string
                        name:
                          description: Name of the workload.
                          type: string
                        namespace:
                          description: Namespace of the workload.
                          type: string
                      type: object
                  type: object
                type: array
              failure:
                description: The failure that halted the rollout.
                properties:
                  message:
                    description: Description of the problem.
                    type: string
                  reason:
                    description: Machine-readable name of the problem.
                    type: string
                  workload:
                    description: The affected workload.
                    properties:
                      kind:
                        description: Kind of the workload, such as `Deployment`.
                        type: string
                      name:
                        description: Name of the workload.
                        type: string
                      namespace:
                        description: Namespace of the workload.
                        type: string
                    type: object
                type: object
              held:
                description: Outdated workloads that cannot restart now, with the reason. At most 100 are listed.
                items:
                  description: A problem of a workload.
                  properties:
                    message:
                      description: Description of the problem.
                      type: string
                    reason:
                      description: Machine-readable name of the problem.
                      type: string
                    workload:
                      description: The affected workload.
                      properties:
                        kind:
                          description: Kind of the workload, such as `Deployment`.
                          type: string
                        name:
                          description: Name of the workload.
                          type: string
                        namespace:
                          description: Namespace of the workload.
                          type: string
                      type: object
                  type: object
                type: array
              image:
                description: Image that is being rolled out. Empty if the controller only renews trust anchors.
                type: string
              lastNamespace:
                description: Namespace of the restart that began last. Namespaces take turns in alphabetical order.
                type: string
              message:
                description: Explanation of the phase.
                type: string
              observedGeneration:
                description: Generation of the resource that this status describes.
                type: integer
              phase:
                description: State of the rollout.
                enum:
                - Waiting
                - Progressing
                - Paused
                - Halted
                - Aborted
                - Complete
                type: string
              previousDefaultImage:
                description: Image that was the default before `defaultImage`. Broken workloads may return to it.
                type: string
              recentFailures:
                description: Failures that count toward a halt, with at most one entry for each namespace.
                items:
                  description: A failed restart that counts toward a halt.
                  properties:
                    note:
                      description: The workload and the cause of its failure.
                      properties:
                        message:
                          description: Description of the problem.
                          type: string
                        reason:
                          description: Machine-readable name of the problem.
                          type: string
                        workload:
                          description: The affected workload.
                          properties:
                            kind:
                              description: Kind of the workload, such as `Deployment`.
                              type: string
                            name:
                              description: Name of the workload.
                              type: string
                            namespace:
                              description: Namespace of the workload.
                              type: string
                          type: object
                      type: object
                    succeeded:
                      description: Value of `status.succeeded` at the time of the failure.
                      format: int32
                      type: integer
                  type: object
                type: array
              restarts:
                description: Restarts in progress.
                items:
                  description: A restart in progress.
                  properties:
                    annotation:
                      description: New value of the pod template's `trilby.dev/sidecar-revision` annotation.
                      type: string
                    baseline:
                      description: State of a sidecar before the restart. Absent if the controller cannot reach the sidecar.
                      properties:
                        calls:
                          description: Number of calls to the Dapr API since the sidecar started.
                          type: integer
                        connections:
                          description: Control plane services to which the sidecar is connected.
                          items:
                            description: Connection from a sidecar to a control plane service.
                            enum:
                            - Placement
                            - Scheduler
                            type: string
                          type: array
                        failedCalls:
                          description: Number of those calls that failed with a server error.
                          type: integer
                        features:
                          description: Components, subscriptions and actor types of the sidecar.
                          items:
                            type: string
                          type: array
                        hostsActors:
                          description: True if the app hosts actors or runs workflows.
                          type: boolean
                      type: object
                    cause:
                      description: Reason for the restart.
                      enum:
                      - Image
                      - TrustAnchors
                      - Abort
                      type: string
                    previousAnnotation:
                      description: Value of the annotation that a rollback restores. Absent if the template had none.
                      type: string
                    rescue:
                      description: |-
                        True if the workload was broken before the restart, which returns it to an earlier image. The
                        result of such a restart does not count toward a halt.
                      type: boolean
                    since:
                      description: Time at which the step began.
                      format: date-time
                      type: string
                    step:
                      description: Current step of the restart.
                      enum:
                      - Pending
                      - Starting
                      - Updating
                      - Verifying
                      - Restoring
                      - RollingBack
                      type: string
                    workload:
                      description: The workload that restarts.
                      properties:
                        kind:
                          description: Kind of the workload, such as `Deployment`.
                          type: string
                        name:
                          description: Name of the workload.
                          type: string
                        namespace:
                          description: Namespace of the workload.
                          type: string
                      type: object
                  required:
                  - workload
                  - cause
                  - step
                  - since
                  - annotation
                  type: object
                type: array
              succeeded:
                description: |-
                  Number of restarts that have succeeded since the rollout began or was resumed. It determines
                  how many workloads restart at the same time.
                format: int32
                type: integer
              trustAnchors:
                description: Hash of the root certificates that new pods get.
                type: string
              verified:
                description: Number of workloads that have passed the health gates with `image`.
                format: int32
                type: integer
              workloads:
                description: Number of workloads in each state.
                properties:
                  expiring:
                    description: |-
                      Workloads whose root certificates expire soon, and that do not restart because they are
                      excluded, or the rollout is paused or halted. Each is also counted in another state.
                    format: int32
                    type: integer
                  remaining:
                    description: Workloads that are restarting or will restart.
                    format: int32
                    type: integer
                  skipped:
                    description: Outdated workloads that the controller does not restart.
                    format: int32
                    type: integer
                  updated:
                    description: Workloads that need no restart.
                    format: int32
                    type: integer
                type: object
            type: object
        type: object
        x-kubernetes-validations:
        - message: 'the rollout controller uses only the SidecarRollout named dapr: edit that one instead'
          rule: self.metadata.name == 'dapr'
    served: true
    storage: true
    subresources:
      status: {}
