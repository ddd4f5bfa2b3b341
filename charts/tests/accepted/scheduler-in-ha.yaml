# HA mode with the scheduler enabled and custom storage settings.
global:
  ha: {enabled: true}
  scheduler: {enabled: true}
dapr_scheduler:
  cluster: {storageSize: 1Gi, storageClassName: fast}
