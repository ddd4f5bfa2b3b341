apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata:
  name: edited
spec:
  baseUrl: https://example.com/v${SECONDS}
${SCOPES}
