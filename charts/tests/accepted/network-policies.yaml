# NetworkPolicies with every kind of rule.
global:
  networkPolicy:
    enabled: true
    apiServer: [{ipBlock: {cidr: 10.0.0.0/28}}]
    monitoring: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
dapr_placement: {metadataEnabled: true}
dapr_scheduler: {backlog: {enabled: true}, backups: {enabled: true}}
dapr_sentry: {jwt: {enabled: true}, oidc: {enabled: true}}
