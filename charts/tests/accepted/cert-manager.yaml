# A CA that cert-manager maintains in the trust bundle Secret.
global:
  issuerFilenames: {ca: ca.crt, cert: tls.crt, key: tls.key}
  mtls: {controlPlaneTrustDomain: corp.example, workloadCertTTL: 1h}
dapr_sentry: {rotation: {enabled: false}}
