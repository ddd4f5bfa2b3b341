# One daprd for all pods of an app, without Trilby's proxy, as the chart of Dapr Shared runs it. The app
# and daprd reach each other through Services.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ${NAME}-plain
spec:
  selector:
    matchLabels: {app: ${NAME}-plain}
  template:
    metadata:
      labels: {app: ${NAME}-plain}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: ${NAME}
        dapr.io/app-port: "3000"
        dapr.io/app-channel-address: ${NAME}
        dapr.io/config: demo
        dapr.io/sidecar-listen-addresses: 0.0.0.0
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: idle
        image: docker.io/local/pause:1
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: ${NAME}-plain
spec:
  # daprd becomes ready only after the app has started, and the app waits for daprd.
  publishNotReadyAddresses: true
  selector: {app: ${NAME}-plain}
  ports:
  - {port: 3500}
---
apiVersion: v1
kind: Service
metadata:
  name: ${NAME}
spec:
  selector: {app: ${NAME}}
  ports:
  - {port: 3000}
