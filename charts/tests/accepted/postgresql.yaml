# The scheduler on a CloudNativePG cluster named `jobs`, with everything that depends on the store.
global:
  networkPolicy: {enabled: true}
dapr_scheduler:
  replicaCount: 2
  postgres: {secretName: jobs-app, urlKey: uri, caSecretName: jobs-ca, acceptDataLoss: 12345678}
  backups: {enabled: true}
  alerts: {enabled: true}
