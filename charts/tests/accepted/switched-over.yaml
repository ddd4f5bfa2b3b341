# Typical values from a release of Dapr's chart, including values that this chart ignores.
global:
  dnsSuffix: .example.internal
  logAsJson: true
  daprControlPlaneArch: amd64
  mtls: {controlPlaneTrustDomain: example.internal, workloadCertTTL: 12h}
dapr_operator: {nameOverride: x, watchInterval: 5m, debug: {enabled: false, port: 40000}}
dapr_placement:
  cluster: {forceInMemoryLog: true}
  volumeclaims: {storageSize: 1Gi}
dapr_scheduler:
  cluster: {storageSize: 16Gi}
dapr_sidecar_injector: {webhookFailurePolicy: Ignore, allowedServiceAccountsPrefixNames: "vc-proj*:vc-sa*"}
