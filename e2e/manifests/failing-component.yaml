# A Component that fails to initialize. daprd keeps running because of `ignoreErrors`.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: failing
spec:
  type: state.redis
  version: v1
  ignoreErrors: true
  metadata:
  - name: redisHost
    value: 127.0.0.1:1
scopes: [faulty]
