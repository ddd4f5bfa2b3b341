{{- /* Allows the shared instances controller to watch the workloads that request an instance and to
manage the objects of each instance. The rules include every permission that an instance needs in
its namespace, because RBAC lets the controller grant only permissions that it holds itself. */}}
{{- define "rbac.sharedRules" -}}
- apiGroups: [trilby.dev]
  resources: [sharedinstances]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [trilby.dev]
  resources: [sharedinstances/status]
  verbs: [patch]
{{- if .Values.global.sharedInstances.apiKeys }}
# The controller annotates each key with the facts that must survive a restore.
- apiGroups: [trilby.dev]
  resources: [apikeys]
  verbs: [list, watch, patch]
- apiGroups: [trilby.dev]
  resources: [apikeys/status]
  verbs: [patch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes, backendtlspolicies]
  verbs: [get, list, watch, create, patch, delete]
{{- end }}
# Required to set blockOwnerDeletion on the objects that a SharedInstance owns.
- apiGroups: [trilby.dev]
  resources: [sharedinstances/finalizers]
  verbs: [update]
- apiGroups: [dapr.io]
  resources: [configurations, components]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# The proxy's resources must satisfy the quotas and LimitRanges of its namespace.
- apiGroups: [""]
  resources: [resourcequotas, limitranges]
  verbs: [list, watch]
# Only an Event reports why the pods of a DaemonSet are rejected.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
- apiGroups: [apps]
  resources: [statefulsets, replicasets]
  verbs: [list, watch]
- apiGroups: [batch]
  resources: [jobs, cronjobs]
  verbs: [list, watch]
- apiGroups: [argoproj.io]
  resources: [rollouts]
  verbs: [list, watch]
- apiGroups: [serving.knative.dev]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [core.openfunction.io]
  resources: [functions]
  verbs: [list, watch]
- apiGroups: [apps]
  resources: [deployments, daemonsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [serviceaccounts, services, configmaps]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get, list, watch, create, patch, delete]
# Each instance gets permission to update its own Lease.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
# No `delete`: Roles and RoleBindings are garbage collected with their instance.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings]
  verbs: [get, list, watch, create, patch]
# The controller watches the metadata of its own Secrets, and passes `list` on to an instance whose app has it.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
# Report problems with users' workloads as Events.
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end }}

{{- /* Allows the controller to read namespace defaults and to check the permissions of the
workloads' service accounts. These resources are cluster-scoped, so a Role cannot grant them. */}}
{{- define "rbac.sharedClusterRules" -}}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
{{- end }}

{{- /* Permissions for leader election. RBAC cannot restrict `create` to a resource name. */}}
{{- define "rbac.sharedLeaseRules" -}}
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [shared-instances.trilby.dev]
  verbs: [get, list, watch, update, patch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
{{- end }}
