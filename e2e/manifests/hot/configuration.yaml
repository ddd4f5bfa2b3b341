apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: hot
spec:
  features:
  - name: ${VALUE}
    enabled: true
