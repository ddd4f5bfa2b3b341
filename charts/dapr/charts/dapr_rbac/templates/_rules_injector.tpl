{{- define "rbac.injectorClusterRules" -}}
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, list]
{{- /* The injector reads only namespace metadata, for the defaults in the annotations. */}}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [{{ include "trilby.clusterScopedName" (list . "dapr-sidecar-injector") }}]
  verbs: [get, list, watch, patch]
{{- end }}

{{- /* Allows the injector to find pods that were admitted without a sidecar, and to report the
reason in an Event. It reads only pod metadata. */}}
{{- define "rbac.injectorEventRules" -}}
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end }}

{{- /* Allows the injector to read Components, for pods that request pluggable components. */}}
{{- define "rbac.injectorComponentRules" -}}
- apiGroups: [dapr.io]
  resources: [components]
  verbs: [get, list]
{{- end }}

{{- /* Allows the injector to read the mTLS setting from the default Configuration. */}}
{{- define "rbac.injectorConfigurationRules" -}}
- apiGroups: [dapr.io]
  resources: [configurations]
  verbs: [get, list, watch]
{{- end }}
