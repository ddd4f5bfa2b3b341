# Shared instances enabled, with shared-deployment as the default mode, a Gateway and managed mode.
global: {sharedInstances: {apiKeys: true, defaultMode: shared-deployment}}
dapr_sidecar_injector: {sidecarDefaults: {dapr.io/log-level: debug}}
dapr_shared:
  gateway: {name: public, namespace: gateways, sectionName: dapr, hostname: "{appId}--{namespace}.dapr.example.com"}
  managedMode: {enabled: true}
