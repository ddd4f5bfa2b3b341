# Shared instances enabled, with shared-deployment as the default mode.
global: {sharedInstances: {enabled: true, defaultMode: shared-deployment}}
dapr_sidecar_injector: {sidecarDefaults: {dapr.io/log-level: debug}}
