{{- /* Permissions that the operator needs in the namespaces of apps. */}}
{{- define "rbac.operatorRules" -}}
- apiGroups: [dapr.io]
  resources: [components, configurations, httpendpoints, mcpservers, resiliencies, subscriptions, workflowaccesspolicies]
  verbs: [get, list, watch]
- apiGroups: [dapr.io]
  resources: [components/status, configurations/status, httpendpoints/status, mcpservers/status, resiliencies/status, subscriptions/status, workflowaccesspolicies/status]
  verbs: [patch]
# Report problems with users' resources as Events.
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# Get the Secrets that Dapr resources refer to, and watch the metadata of Secrets for changes.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch{{ if .Values.global.operator.watchdogCanPatchPodLabels }}, patch{{ end }}]
# Evict pods that requested a sidecar but have none.
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
- apiGroups: [apps]
  resources: [deployments, statefulsets]
  verbs: [get, list, watch]
# Report mistakes in the pod templates of these workloads, and create Services for DaemonSets.
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [list, watch]
- apiGroups: [batch]
  resources: [jobs, cronjobs]
  verbs: [list, watch]
# Required to set blockOwnerDeletion in the owner reference of a Service.
- apiGroups: [apps]
  resources: [deployments/finalizers, statefulsets/finalizers]
  verbs: [update]
{{- if .Values.global.argoRolloutServiceReconciler.enabled }}
- apiGroups: [argoproj.io]
  resources: [rollouts]
  verbs: [get, list, watch]
- apiGroups: [argoproj.io]
  resources: [rollouts/finalizers]
  verbs: [update]
{{- end }}
{{- end }}

{{- /* Permissions to update the CRDs, the conversion webhook for Subscriptions and the validating
webhook. These resources are cluster-scoped, so a Role cannot grant them. */}}
{{- define "rbac.operatorCRDRules" -}}
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
    - components.dapr.io
    - configurations.dapr.io
    - httpendpoints.dapr.io
    - mcpservers.dapr.io
    - resiliencies.dapr.io
    - subscriptions.dapr.io
    - workflowaccesspolicies.dapr.io
    - apikeys.trilby.dev
    - sharedinstances.trilby.dev
    - sidecarrollouts.trilby.dev
  verbs: [get, list, watch, patch]
# RBAC cannot restrict `create` to a resource name.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [create]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [dapr-resource-validation]
  verbs: [list, watch, patch]
{{- end }}

{{- /* Allows the operator to read the default mode of a namespace. Workloads that use a shared
instance need a different Service. */}}
{{- define "rbac.operatorNamespaceRules" -}}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
{{- end }}

{{- /* Permissions for leader election. RBAC cannot restrict `create` to a resource name. */}}
{{- define "rbac.operatorLeaseRules" -}}
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [operator.dapr.io]
  verbs: [get, list, watch, update, patch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
{{- end }}
