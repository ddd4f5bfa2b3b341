apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: hot-component
spec:
  type: ${VALUE}
  version: v1
  metadata:
  - name: url
    value: http://back:3000
scopes: [hot]
