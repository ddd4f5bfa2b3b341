# The demo apps `front` and `back`, each with a sidecar.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: front
  labels: {app: front}
spec:
  replicas: 1
  selector:
    matchLabels: {app: front}
  template:
    metadata:
      labels: {app: front}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: front
        dapr.io/app-port: "3000"
        dapr.io/config: demo
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: app
        image: ${IMAGE}
        imagePullPolicy: IfNotPresent
        ports:
        - {name: http, containerPort: 3000}
        env:
        - {name: TOPICS, value: orders}
        - {name: HOST_ACTORS, value: "false"}
        readinessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 1
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: back
spec:
  replicas: 1
  selector:
    matchLabels: {app: back}
  template:
    metadata:
      labels: {app: back}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: back
        dapr.io/app-port: "3000"
        dapr.io/config: demo
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: app
        image: ${IMAGE}
        imagePullPolicy: IfNotPresent
        ports:
        - {name: http, containerPort: 3000}
        readinessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 1
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: back
spec:
  selector: {app: back}
  ports:
  - {name: http, port: 3000, targetPort: http, appProtocol: http}
