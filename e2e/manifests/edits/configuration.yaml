# That of front and back.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: demo
spec:
  features:
  - name: ActorStateTTL
    enabled: true
  metric:
    http:
      excludeVerbs: ${EVEN}
