# One workload of each kind. Each has one pod, whose label `app` is the workload's name.
apiVersion: v1
kind: List
items:
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: deployment}
  spec:
    selector: {matchLabels: {app: deployment}}
    template:
      metadata:
        labels: {app: deployment}
        annotations: &dapr {dapr.io/enabled: "true", dapr.io/app-id: any-kind}
      spec: &pod
        securityContext: &security
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile: {type: RuntimeDefault}
        containers: &containers
        - name: app
          image: ${IMAGE}
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
- apiVersion: apps/v1
  kind: ReplicaSet
  metadata: {name: replicaset}
  spec:
    selector: {matchLabels: {app: replicaset}}
    template:
      metadata: {labels: {app: replicaset}, annotations: *dapr}
      spec: *pod
- apiVersion: v1
  kind: ReplicationController
  metadata: {name: replicationcontroller}
  spec:
    template:
      metadata: {labels: {app: replicationcontroller}, annotations: *dapr}
      spec: *pod
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: statefulset}
  spec:
    serviceName: statefulset
    selector: {matchLabels: {app: statefulset}}
    template:
      metadata: {labels: {app: statefulset}, annotations: *dapr}
      spec: *pod
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: daemonset}
  spec:
    selector: {matchLabels: {app: daemonset}}
    template:
      metadata: {labels: {app: daemonset}, annotations: *dapr}
      spec: *pod
- apiVersion: batch/v1
  kind: Job
  metadata: {name: job}
  spec:
    template:
      metadata: {labels: {app: job}, annotations: *dapr}
      spec: &once {restartPolicy: Never, securityContext: *security, containers: *containers}
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: cronjob}
  spec:
    schedule: "* * * * *"
    concurrencyPolicy: Forbid
    jobTemplate:
      spec:
        template:
          metadata: {labels: {app: cronjob}, annotations: *dapr}
          spec: *once
