# The Service is headless, so that the application's own port answers.
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata:
  name: hot-endpoint
spec:
  baseUrl: http://${VALUE}-dapr:3000
scopes: [hot]
