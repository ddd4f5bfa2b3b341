# Scheduled backups with a container that uploads them, and a scheduler that is spread over nodes.
global:
  extraContainers:
    schedulerBackups:
      - {name: upload, image: "example/rclone:1", volumeMounts: [{name: backups, mountPath: /backups}]}
dapr_scheduler:
  backups:
    enabled: true
    interval: 10m
    keep: 6
    storageSize: 2Gi
    storageClassName: regional
    resources: {requests: {cpu: 10m}}
    serviceAccount: {annotations: {role: uploader}}
  resources: {requests: {cpu: "1"}}
  affinity:
    nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: []}
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: dapr-scheduler-server}}}
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: dapr-scheduler-server}}}
