# A Redis state store scoped to two apps. The password comes from a Secret in the same namespace.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: ledger
spec:
  type: state.redis
  version: v1
  initTimeout: 15s
  metadata:
    - name: redisHost
      value: redis.storage.svc:6379
    - name: redisPassword
      secretKeyRef:
        name: redis
        key: password
    - name: actorStateStore
      value: "true"
auth:
  secretStore: kubernetes
scopes:
  - teller
  - auditor
