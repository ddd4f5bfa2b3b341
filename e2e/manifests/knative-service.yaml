# The test app as a Knative Service, with a sidecar or with a shared instance.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: ${NAME}
spec:
  template:
    metadata:
      name: ${NAME}-${REVISION}
      labels: {app: ${NAME}}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: ${NAME}
        dapr.io/app-port: "3000"
        dapr.io/enable-app-health-check: "true"
        trilby.dev/mode: ${MODE}
        autoscaling.knative.dev/min-scale: "${MIN_SCALE}"
        autoscaling.knative.dev/max-scale: "3"
        autoscaling.knative.dev/target: "5"
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: app
        image: ${IMAGE}
        ports:
        - {containerPort: 3000}
        env:
        - {name: PUBSUB, value: broker}
        - {name: TOPICS, value: ${NAME}-${REVISION}}
        - {name: HOST_ACTORS, value: "false"}
        - {name: LEDGER, value: "http://ledger:3000"}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
  traffic: ${TRAFFIC}
