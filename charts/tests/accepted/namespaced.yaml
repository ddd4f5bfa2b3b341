# Roles instead of ClusterRoles, with the optional rules.
global:
  rbac: {namespaced: true}
  argoRolloutServiceReconciler: {enabled: true}
  operator: {watchdogCanPatchPodLabels: true}
dapr_rbac:
  secretReader: {enabled: true, namespace: shop}
