global:
  ha: {enabled: true, topologyKey: kubernetes.io/hostname}
  scheduler: {enabled: true}
dapr_placement: {fsGroup: null}
dapr_scheduler: {securityContext: {fsGroup: null}}
