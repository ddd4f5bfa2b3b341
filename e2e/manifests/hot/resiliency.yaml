apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata:
  name: hot-resiliency
spec:
  policies:
    timeouts:
      patience: ${VALUE}
  targets:
    apps:
      back: {timeout: patience}
scopes: [hot]
