# A Component that is applied while the sidecars are running, to test hot reload.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: late
spec:
  type: state.in-memory
  version: v1
  metadata: []
