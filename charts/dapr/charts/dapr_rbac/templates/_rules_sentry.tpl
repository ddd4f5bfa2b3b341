{{- /* Allows sentry to authenticate clients that request a certificate. TokenReviews are
cluster-scoped, so a Role cannot grant this. */}}
{{- define "rbac.sentryClusterRules" -}}
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
{{- end }}

{{- define "rbac.sentryWorkloadRules" -}}
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
{{- /* Sentry sets a condition on pods whose trusted root certificates are about to expire. The
policy dapr-pod-status limits the patch to that condition. */}}
{{- if .Values.admissionPolicies.enabled }}
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
{{- end }}
- apiGroups: [dapr.io]
  resources: [configurations]
  verbs: [get, list, watch]
{{- end }}

{{- define "rbac.sentryBundleRules" -}}
- apiGroups: [""]
  resources: [secrets, configmaps]
  resourceNames: [dapr-trust-bundle]
  verbs: [get, list, watch, update, patch]
# Recreate the trust bundle if it is deleted. RBAC cannot restrict `create` to a resource name.
- apiGroups: [""]
  resources: [secrets, configmaps]
  verbs: [create]
{{- end }}

{{- /* Allows sentry to publish Events, for example about changes to the trust bundle. */}}
{{- define "rbac.sentryEventRules" -}}
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end }}
