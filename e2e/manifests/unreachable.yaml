apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: unreachable
spec:
  type: state.redis
  version: v1
  metadata:
  - name: redisHost
    value: 127.0.0.1:1
scopes: [back]
