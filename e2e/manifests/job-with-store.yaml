# A Job whose Component connects to another container of the same pod, as with a database proxy.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: local
spec:
  type: state.redis
  version: v1
  metadata:
  - {name: redisHost, value: "127.0.0.1:6379"}
scopes: [with-store]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: with-store
spec:
  template:
    metadata:
      labels: {app: with-store}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: with-store
    spec:
      restartPolicy: OnFailure
      containers:
      - name: store
        image: docker.io/local/redis:7
        imagePullPolicy: IfNotPresent
        args: [--save, ""]
      - name: app
        image: ${IMAGE}
        imagePullPolicy: IfNotPresent
