# Applied while the sidecars run.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: late
spec:
  type: state.in-memory
  version: v1
  metadata: []
