# Scales an app on its backlog in the scheduler. The periods are shorter than in the guide.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: ${NAME}
spec:
  scaleTargetRef: {name: ${NAME}}
  minReplicaCount: ${MIN_REPLICAS}
  maxReplicaCount: 4
  pollingInterval: 5
  cooldownPeriod: 5
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 15}
  triggers:
  - type: metrics-api
    metadata:
      url: http://dapr-scheduler-server-a.${CONTROL_PLANE}.svc:50008/backlog/${NAMESPACE}/${NAME}
      valueLocation: backlog
      targetValue: "10"
