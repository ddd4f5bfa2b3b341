# Scales the app `worker` on the calls that its shared instance has for it.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: worker
spec:
  scaleTargetRef: {name: worker}
  minReplicaCount: 0
  maxReplicaCount: 3
  pollingInterval: 2
  cooldownPeriod: 10
  triggers:
  - type: metrics-api
    metadata:
      url: http://worker-dapr.${NAMESPACE}.svc:3511/scale
      valueLocation: outstanding
      targetValue: "10"
