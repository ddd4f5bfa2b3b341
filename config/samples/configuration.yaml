# Settings for the sidecars of pods that reference this Configuration with dapr.io/config.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: teller
spec:
  tracing:
    samplingRate: "0.1"
    otel:
      protocol: grpc
      endpointAddress: collector.telemetry.svc:4317
      isSecure: false
      headers:
        - name: x-tenant
          secretKeyRef:
            name: telemetry
            key: tenant
  metric:
    enabled: true
    http:
      increasedCardinality: false
      pathMatching:
        - /accounts/{id}
  accessControl:
    defaultAction: deny
    policies:
      - appId: auditor
        trustDomain: public
        namespace: default
        defaultAction: deny
        operations:
          - name: /accounts/*
            httpVerb: [GET]
            action: allow
  features:
    - name: HotReload
      enabled: true
