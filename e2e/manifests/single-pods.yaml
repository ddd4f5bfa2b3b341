# Pods without a controller, as a workflow engine creates them. Each must run to completion.
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Pod
  metadata:
    name: step
    annotations: {dapr.io/enabled: "true", dapr.io/app-id: step}
  spec:
    restartPolicy: Never
    securityContext: &security
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile: {type: RuntimeDefault}
    containers:
    - &call
      name: app
      image: ${IMAGE}
      imagePullPolicy: IfNotPresent
      args: [--get, /v1.0/invoke/back/method/hello]
      securityContext: &restricted
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
# A Helm template renders this annotation if its value is unset.
- apiVersion: v1
  kind: Pod
  metadata:
    name: empty-config
    annotations: {dapr.io/enabled: "true", dapr.io/app-id: step, dapr.io/config: ""}
  spec: {restartPolicy: Never, securityContext: *security, containers: [*call]}
# The init container reads state while daprd waits for an app port that nothing listens on.
- apiVersion: v1
  kind: Pod
  metadata:
    name: migration
    annotations:
      dapr.io/enabled: "true"
      dapr.io/app-id: migration
      dapr.io/app-port: "3000"
      trilby.dev/start-sidecar-before: migrate
  spec:
    restartPolicy: Never
    securityContext: *security
    initContainers:
    - name: migrate
      image: ${IMAGE}
      imagePullPolicy: IfNotPresent
      args: [--get, /v1.0/state/statestore/version]
      securityContext: *restricted
    containers: [*call]
