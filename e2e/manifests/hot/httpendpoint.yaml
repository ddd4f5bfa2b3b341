# The `-dapr` Service is headless, so requests go directly to the app's own port.
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata:
  name: hot-endpoint
spec:
  baseUrl: http://${VALUE}-dapr:3000
scopes: [hot]
