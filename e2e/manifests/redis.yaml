# Stores the state and messages that must outlive an app's pod and its daprd.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: redis
        image: ${REDIS}
        imagePullPolicy: IfNotPresent
        args: [--bind, "0.0.0.0", --protected-mode, "no", --save, ""]
        readinessProbe:
          tcpSocket: {port: 6379}
          periodSeconds: 1
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: redis
spec:
  selector: {app: redis}
  ports:
  - {port: 6379}
