apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata:
  name: edited
spec:
  policies:
    timeouts:
      limit: ${SECONDS}s
  targets:
    apps:
      somebody:
        timeout: limit
${SCOPES}
