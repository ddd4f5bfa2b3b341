{{- define "rollouts.access" -}}
{{- $account := dict "root" .root "name" "dapr-sidecar-rollouts" "account" "dapr-sidecar-rollouts" -}}
{{ include "rbac.account" (merge (dict "annotations" .root.Values.serviceAccountAnnotations) $account) }}
---
{{ include "rbac.role" (merge (dict "namespaced" false "rules" (include "rollouts.clusterRules" .)) $account) }}
---
{{ include "rbac.role" (merge (dict "namespaced" true "rules" (include "rollouts.releaseRules" .)) $account) }}
{{- end }}

{{- /* The policies in _policies.tpl restrict the verbs create, patch, update and delete. */}}
{{- define "rollouts.clusterRules" -}}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, delete]
- apiGroups: [apps]
  resources: [deployments, statefulsets, daemonsets]
  verbs: [list, watch, patch]
- apiGroups: [trilby.dev]
  resources: [sharedinstances]
  verbs: [patch]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list, watch]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end }}

{{- define "rollouts.releaseRules" -}}
- apiGroups: [trilby.dev]
  resources: [sidecarrollouts]
  verbs: [get, list, watch, create]
- apiGroups: [trilby.dev]
  resources: [sidecarrollouts/status]
  verbs: [update]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [dapr-trust-bundle]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [dapr-sidecar-images]
  verbs: [get, list, watch, update]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [dapr-sidecar-rollouts]
  verbs: [get]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [rollouts.trilby.dev]
  verbs: [get, list, watch, update, patch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
{{- end }}
