# NodePort and LoadBalancer Services, with annotations.
dapr_operator: {apiService: {type: LoadBalancer, annotations: {lb: internal}}, webhookService: {type: NodePort}}
dapr_sentry: {service: {type: LoadBalancer}, jwt: {enabled: true}, oidc: {enabled: true}}
dapr_sidecar_injector: {service: {type: NodePort}}
