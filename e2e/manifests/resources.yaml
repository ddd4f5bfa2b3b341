# The resources that the operator serves to the demo's sidecars.
apiVersion: v1
kind: Secret
metadata:
  name: back-address
stringData:
  url: http://back:3000
---
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: demo
spec:
  features:
  - name: ActorStateTTL
    enabled: true
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: statestore
spec:
  type: state.redis
  version: v1
  metadata:
  - name: redisHost
    value: redis:6379
  - name: actorStateStore
    value: "true"
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: pubsub
  annotations:
    trilby.dev/ignore: "InMemoryComponent: a demonstration needs no broker"
spec:
  type: pubsub.in-memory
  version: v1
  metadata: []
# The shared instance of an app that loads an in-memory Component keeps one replica.
scopes:
- front
- back
- outside
---
# The URL is only in the Secret, so this binding works only if the operator resolves the reference.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: back-by-secret
spec:
  type: bindings.http
  version: v1
  metadata:
  - name: url
    secretKeyRef:
      name: back-address
      key: url
scopes:
- front
