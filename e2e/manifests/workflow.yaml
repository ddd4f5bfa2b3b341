# An app that hosts a workflow.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: travel
spec:
  selector:
    matchLabels: {app: travel}
  template:
    metadata:
      labels: {app: travel}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: travel
        dapr.io/app-port: "3000"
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
        - {name: HOST_ACTORS, value: "false"}
        - {name: HOST_WORKFLOWS, value: "true"}
        readinessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 1
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
