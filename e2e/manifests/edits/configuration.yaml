# The Configuration that the apps `front` and `back` use.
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
