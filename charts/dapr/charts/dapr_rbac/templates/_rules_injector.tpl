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

{{- /* Allows the injector to end the back-off of workloads whose pods were refused during an outage.
The chart grants these rules only together with the policy dapr-workload-status. */}}
{{- define "rbac.injectorRetryRules" -}}
- apiGroups: [""]
  resources: [events]
  verbs: [list]
{{- include "rbac.workloadStatuses" . | nindent 0 }}
{{- end }}

{{- define "rbac.workloadStatuses" -}}
- apiGroups: [""]
  resources: [replicationcontrollers/status]
  verbs: [get, patch]
- apiGroups: [apps]
  resources: [replicasets/status, statefulsets/status, daemonsets/status]
  verbs: [get, patch]
- apiGroups: [batch]
  resources: [jobs/status]
  verbs: [get, patch]
{{- end }}

{{- /* Allows the injector to check that the API server can reach it. */}}
{{- define "rbac.injectorProbeRules" -}}
- apiGroups: [""]
  resources: [services/proxy]
  resourceNames: ["https:dapr-sidecar-injector:443"]
  verbs: [get]
{{- end }}

{{- /* Allows the injector to read Components, for pods that request pluggable components. The
injector first gets the pod's controller, to verify that the pod belongs to the namespace. The
watch finds the Components that cannot work on a shared instance. */}}
{{- define "rbac.injectorComponentRules" -}}
- apiGroups: [""]
  resources: [replicationcontrollers]
  verbs: [get]
- apiGroups: [apps]
  resources: [replicasets, statefulsets, daemonsets]
  verbs: [get]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get]
- apiGroups: [dapr.io]
  resources: [components]
  verbs: [get, list{{ if .Values.global.sharedInstances.enabled }}, watch{{ end }}]
{{- if .Values.global.sharedInstances.enabled }}
# The status of a Deployment shows whether its app would lose a pod that has an unusable mode.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get]
# The relay's resources must satisfy the LimitRanges of its namespace.
- apiGroups: [""]
  resources: [limitranges]
  verbs: [list, watch]
{{- end }}
{{- end }}

{{- /* Allows the injector to read the mTLS setting from the default Configuration. */}}
{{- define "rbac.injectorConfigurationRules" -}}
- apiGroups: [dapr.io]
  resources: [configurations]
  verbs: [get, list, watch]
{{- end }}
