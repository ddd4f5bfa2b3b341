# A pub/sub broker that outlives the apps and their daprds (see redis.yaml), and a `ledger` pod that
# records the events that the apps receive.
apiVersion: v1
kind: Pod
metadata:
  name: ledger
  labels: {app: ledger}
spec:
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
  - name: app
    image: ${IMAGE}
    imagePullPolicy: IfNotPresent
    readinessProbe:
      httpGet: {path: /healthz, port: 3000}
      periodSeconds: 1
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: ledger
spec:
  selector: {app: ledger}
  ports:
  - {port: 3000}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: broker
spec:
  type: pubsub.redis
  version: v1
  metadata:
  - {name: redisHost, value: "redis:6379"}
  - {name: redisPassword, value: ""}
  - {name: concurrency, value: "100"}
  - {name: queueDepth, value: "2000"}
  # Messages that a dead consumer did not acknowledge are redelivered after this timeout.
  - {name: processingTimeout, value: "${TIMEOUT}"}
  - {name: redeliverInterval, value: 2s}
