# Disables actors, the injector, metrics, mTLS and the default Configuration.
global:
  actors: {enabled: false}
  prometheus: {enabled: false}
  mtls: {enabled: false, mountSentryVolume: false, sentryAddress: "sentry.example:443"}
dapr_sidecar_injector: {enabled: false}
dapr_config: {dapr_config_chart_included: false}
