# HA mode, with required anti-affinity that puts each replica of a service on a different node.
global:
  ha:
    enabled: true
    podAntiAffinityPolicy: requiredDuringSchedulingIgnoredDuringExecution
    topologyKey: kubernetes.io/hostname
    disruption: {minimumAvailable: 2}
  priorityClassName: system-cluster-critical
