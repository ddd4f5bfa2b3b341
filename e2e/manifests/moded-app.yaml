# An app that runs with a sidecar, with a shared instance, or without Dapr.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ${NAME}
spec:
  replicas: ${REPLICAS}
  selector:
    matchLabels: {app: ${NAME}}
  template:
    metadata:
      labels: {app: ${NAME}}
      annotations:
        dapr.io/enabled: "${ENABLED}"
        dapr.io/app-id: ${NAME}
        dapr.io/app-port: "${APP_PORT}"
        dapr.io/app-protocol: ${PROTOCOL}
        dapr.io/config: demo
        trilby.dev/mode: ${MODE}
        ${OPT_OUT}
        ${SHUTDOWN_DELAY}
    spec:
      terminationGracePeriodSeconds: ${GRACE_PERIOD}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: app
        image: ${IMAGE}
        imagePullPolicy: IfNotPresent
        env:
        - {name: LISTEN_ADDRESS, value: "${LISTEN_ADDRESS}"}
        - {name: PROTOCOL, value: ${PROTOCOL}}
        - {name: APP_PORT, value: "${APP_PORT}"}
        - {name: DRIVER_PORT, value: "3000"}
        - {name: PUBSUB, value: broker}
        - {name: TOPICS, value: ${NAME}}
        - {name: HOST_ACTORS, value: "${ACTORS}"}
        - {name: HOST_WORKFLOWS, value: "${WORKFLOWS}"}
        - {name: ACTOR_TYPE, value: ${NAME}}
        - {name: EVENT_DELAY_MS, value: "${EVENT_DELAY_MS}"}
        - {name: LEDGER, value: "http://ledger:3000"}
        readinessProbe: ${PROBE}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
