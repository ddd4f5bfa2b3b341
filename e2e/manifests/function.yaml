# An OpenFunction Function that calls other apps, as a user would write it.
apiVersion: core.openfunction.io/v1beta2
kind: Function
metadata:
  name: sink
spec:
  image: ${IMAGE}
  serving:
    annotations:
      dapr.io/app-protocol: http
      dapr.io/config: demo
      trilby.dev/mode: shared-deployment
    triggers:
      http: {port: 3000}
    outputs:
      - dapr: {name: statestore, type: state.in-memory}
---
# The Deployment that OpenFunction would create for the Function, through a Serving. It has the
# Function's stored annotations and those that OpenFunction adds.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sink
  labels: {openfunction.io/serving: serving-1}
  ownerReferences:
    - {apiVersion: core.openfunction.io/v1beta2, kind: Function, name: sink, uid: ${UID}, controller: true}
spec:
  selector:
    matchLabels: {app: sink}
  template:
    metadata:
      labels: {app: sink, openfunction.io/serving: serving-1}
      annotations:
        dapr.io/app-protocol: http
        dapr.io/app-port: "3000"
        dapr.io/app-id: sink-${NAMESPACE}
        dapr.io/config: demo
        dapr.io/enabled: "false"
        dapr.io/log-as-json: "true"
        openfunction.io/dapr-service-mode: ${SERVICE_MODE}
        trilby.dev/mode: ${MODE}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: function
        image: ${IMAGE}
        imagePullPolicy: IfNotPresent
        env:
        - {name: APP_PORT, value: "3000"}
        - {name: FUNC_CONTEXT, value: '{"name": "sink", "version": "v1"}'}
        readinessProbe:
          httpGet: {path: /healthz, port: 3000}
          periodSeconds: 1
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
