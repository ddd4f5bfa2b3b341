---
# Source: dapr/charts/dapr_placement/templates/dapr_placement_poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dapr-placement-server-disruption-budget
  namespace: dapr-system
  labels:
    app: dapr-placement-server
    app.kubernetes.io/component: 'placement'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  maxUnavailable: 25%
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app: dapr-placement-server
---
# Source: dapr/charts/dapr_scheduler/templates/dapr_scheduler_poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dapr-scheduler-server-disruption-budget
  namespace: dapr-system
  labels:
    app: dapr-scheduler-server
    app.kubernetes.io/component: 'scheduler'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  maxUnavailable: 25%
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app: dapr-scheduler-server
---
# Source: dapr/charts/dapr_rbac/templates/injector.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-injector
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
---
# Source: dapr/charts/dapr_rbac/templates/operator.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-operator
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
---
# Source: dapr/charts/dapr_rbac/templates/placement.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-placement
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
---
# Source: dapr/charts/dapr_rbac/templates/scheduler.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-scheduler
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
---
# Source: dapr/charts/dapr_rbac/templates/sentry.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-sentry
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
---
# Source: dapr/charts/dapr_rbac/templates/shared.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-shared-instances
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
---
# Source: dapr/charts/dapr_sentry/templates/dapr_sentry_trust_bundle.yaml
apiVersion: v1
kind: Secret
metadata:
  name: dapr-trust-bundle
  namespace: dapr-system
  labels:
    app: dapr-sentry
    app.kubernetes.io/component: 'sentry'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    helm.sh/resource-policy: keep
data: {}
---
# Source: dapr/charts/dapr_sentry/templates/dapr_sentry_trust_bundle.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-trust-bundle
  namespace: dapr-system
  labels:
    app: dapr-sentry
    app.kubernetes.io/component: 'sentry'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    helm.sh/resource-policy: keep
data: {}
---
# Source: dapr/charts/dapr_rbac/templates/injector.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-injector
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [list, watch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [dapr-sidecar-injector]
    verbs: [get, list, watch, patch]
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
    verbs: [get, list, watch]
  # The status of a Deployment shows whether its app would lose a pod that has an unusable mode.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get]
  # The relay's resources must satisfy the LimitRanges of its namespace.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  - apiGroups: [""]
    resources: [replicationcontrollers/status]
    verbs: [get, patch]
  - apiGroups: [apps]
    resources: [replicasets/status, statefulsets/status, daemonsets/status]
    verbs: [get, patch]
  - apiGroups: [batch]
    resources: [jobs/status]
    verbs: [get, patch]
---
# Source: dapr/charts/dapr_rbac/templates/operator.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-operator-admin
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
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
    verbs: [get, list, watch]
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
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [list, watch]
---
# Source: dapr/charts/dapr_rbac/templates/placement.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-placement
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
---
# Source: dapr/charts/dapr_rbac/templates/scheduler.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-scheduler
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get, list, watch]
---
# Source: dapr/charts/dapr_rbac/templates/sentry.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-sentry
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
  - apiGroups: [dapr.io]
    resources: [configurations]
    verbs: [get, list, watch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
# Source: dapr/charts/dapr_rbac/templates/shared.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-shared-instances
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [trilby.dev]
    resources: [sharedinstances]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [trilby.dev]
    resources: [sharedinstances/status]
    verbs: [patch]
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
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [list, watch]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
---
# Source: dapr/charts/dapr_rbac/templates/injector.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-injector
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-injector
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-injector
---
# Source: dapr/charts/dapr_rbac/templates/operator.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-operator-admin
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-operator
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-operator-admin
---
# Source: dapr/charts/dapr_rbac/templates/placement.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-placement
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-placement
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-placement
---
# Source: dapr/charts/dapr_rbac/templates/scheduler.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-scheduler
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-scheduler
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-scheduler
---
# Source: dapr/charts/dapr_rbac/templates/sentry.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-sentry
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-sentry
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-sentry
---
# Source: dapr/charts/dapr_rbac/templates/shared.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-shared-instances
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-shared-instances
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-shared-instances
---
# Source: dapr/charts/dapr_rbac/templates/injector.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-injector
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [dapr.io]
    resources: [configurations]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [dapr-trust-bundle]
    verbs: [get]
  - apiGroups: [""]
    resources: [services/proxy]
    resourceNames: ["https:dapr-sidecar-injector:443"]
    verbs: [get]
---
# Source: dapr/charts/dapr_rbac/templates/operator.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-operator
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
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
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [dapr-trust-bundle]
    verbs: [get]
---
# Source: dapr/charts/dapr_rbac/templates/placement.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-placement
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [dapr-trust-bundle]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
---
# Source: dapr/charts/dapr_rbac/templates/sentry.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-sentry
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [""]
    resources: [secrets, configmaps]
    resourceNames: [dapr-trust-bundle]
    verbs: [get, list, watch, update, patch]
  # Recreate the trust bundle if it is deleted. RBAC cannot restrict `create` to a resource name.
  - apiGroups: [""]
    resources: [secrets, configmaps]
    verbs: [create]
---
# Source: dapr/charts/dapr_rbac/templates/shared.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-shared-instances
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [shared-instances.trilby.dev]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
# Source: dapr/charts/dapr_scheduler/templates/dapr_scheduler_role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-scheduler
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'scheduler'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [dapr-trust-bundle]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [dapr-scheduler-server]
    verbs: [get]
---
# Source: dapr/charts/dapr_rbac/templates/injector.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-injector
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-injector
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-injector
---
# Source: dapr/charts/dapr_rbac/templates/operator.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-operator
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-operator
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-operator
---
# Source: dapr/charts/dapr_rbac/templates/placement.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-placement
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-placement
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-placement
---
# Source: dapr/charts/dapr_rbac/templates/sentry.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-sentry
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-sentry
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-sentry
---
# Source: dapr/charts/dapr_rbac/templates/shared.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-shared-instances
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-shared-instances
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-shared-instances
---
# Source: dapr/charts/dapr_scheduler/templates/dapr_scheduler_role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-scheduler
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'scheduler'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
subjects:
  - kind: ServiceAccount
    name: dapr-scheduler
    namespace: dapr-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-scheduler
---
# Source: dapr/charts/dapr_operator/templates/dapr_operator_service.yaml
apiVersion: v1
kind: Service
metadata:
  name: dapr-api
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'operator'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    "prometheus.io/path": "/"
    "prometheus.io/port": "9090"
    "prometheus.io/scrape": "true"
spec:
  type: ClusterIP
  selector:
    app: dapr-operator
  ports:
    - name: grpc
      port: 443
      targetPort: 6500
      protocol: TCP
      appProtocol: tls
    - name: legacy
      port: 80
      targetPort: 6500
      protocol: TCP
      appProtocol: tls
    - name: metrics
      port: 9090
      targetPort: 9090
      protocol: TCP
      appProtocol: http
---
# Source: dapr/charts/dapr_operator/templates/dapr_operator_service.yaml
apiVersion: v1
kind: Service
metadata:
  name: dapr-webhook
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'operator'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  type: ClusterIP
  selector:
    app: dapr-operator
  ports:
    - port: 443
      targetPort: 19443
      protocol: TCP
      appProtocol: https
---
# Source: dapr/charts/dapr_placement/templates/dapr_placement_service.yaml
apiVersion: v1
kind: Service
metadata:
  name: dapr-placement-server
  namespace: dapr-system
  labels:
    app: dapr-placement-server
    app.kubernetes.io/component: 'placement'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    "prometheus.io/path": "/"
    "prometheus.io/port": "9090"
    "prometheus.io/scrape": "true"
spec:
  clusterIP: None
  # Multiple replicas use this Service to find each other before they are ready. A single replica
  # must instead leave DNS before it stops, because sidecars injected by Dapr's injector use this
  # Service and wait 20 s when they connect to a deleted pod.
  publishNotReadyAddresses: true
  selector:
    app: dapr-placement-server
  ports:
    - name: api
      port: 50005
      targetPort: 50005
      protocol: TCP
      appProtocol: tls
    - name: raft-node
      port: 8201
      targetPort: 8201
      protocol: TCP
      appProtocol: tls
    - name: metrics
      port: 9090
      targetPort: 9090
      protocol: TCP
      appProtocol: http
---
# Source: dapr/charts/dapr_placement/templates/dapr_placement_service.yaml
# Sidecars connect to this Service. A pod's DNS name can resolve to a stale address until DNS caches
# expire, and daprd waits 20 s for a response from such an address. This Service has a stable
# cluster IP, which refuses connections immediately while no pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: dapr-placement
  namespace: dapr-system
  labels:
    app: dapr-placement-server
    app.kubernetes.io/component: 'placement'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    # Running sidecars keep using this Service, even after a switch back to Dapr's chart.
    helm.sh/resource-policy: keep
spec:
  selector:
    app: dapr-placement-server
  ports:
    - name: api
      port: 50005
      targetPort: 50005
      protocol: TCP
      appProtocol: tls
---
# Source: dapr/charts/dapr_scheduler/templates/dapr_scheduler_service.yaml
apiVersion: v1
kind: Service
metadata:
  name: dapr-scheduler-server
  namespace: dapr-system
  labels:
    app: dapr-scheduler-server
    app.kubernetes.io/component: 'scheduler'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    "prometheus.io/path": "/"
    "prometheus.io/port": "9090"
    "prometheus.io/scrape": "true"
spec:
  clusterIP: None
  # etcd members must find each other before they are ready. Also, a replica that has no space for
  # new jobs must stay reachable to deliver the existing ones. With PostgreSQL, sidecars must be able
  # to start while the database is down.
  publishNotReadyAddresses: true
  selector:
    app: dapr-scheduler-server
  ports:
    - name: api
      port: 50006
      targetPort: 50006
      protocol: TCP
      appProtocol: tls
    - name: etcd-client
      port: 2379
      targetPort: 2379
      protocol: TCP
      appProtocol: tcp
    - name: etcd-peer
      port: 2380
      targetPort: 2380
      protocol: TCP
      appProtocol: tls
    - name: metrics
      port: 9090
      targetPort: 9090
      protocol: TCP
      appProtocol: http
---
# Source: dapr/charts/dapr_scheduler/templates/dapr_scheduler_service.yaml
apiVersion: v1
kind: Service
metadata:
  name: dapr-scheduler-server-a
  namespace: dapr-system
  labels:
    app: dapr-scheduler-server
    app.kubernetes.io/component: 'scheduler'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    "prometheus.io/path": "/"
    "prometheus.io/port": "9090"
    "prometheus.io/scrape": "true"
spec:
  type: ClusterIP
  # etcd members must find each other before they are ready. Also, a replica that has no space for
  # new jobs must stay reachable to deliver the existing ones. With PostgreSQL, sidecars must be able
  # to start while the database is down.
  publishNotReadyAddresses: true
  selector:
    app: dapr-scheduler-server
  ports:
    - name: api
      port: 443
      targetPort: 50006
      protocol: TCP
      appProtocol: tls
    - name: etcd-client
      port: 2379
      targetPort: 2379
      protocol: TCP
      appProtocol: tcp
    - name: etcd-peer
      port: 2380
      targetPort: 2380
      protocol: TCP
      appProtocol: tls
    - name: metrics
      port: 9090
      targetPort: 9090
      protocol: TCP
      appProtocol: http
---
# Source: dapr/charts/dapr_sentry/templates/dapr_sentry_service.yaml
apiVersion: v1
kind: Service
metadata:
  name: dapr-sentry
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'sentry'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    "prometheus.io/path": "/"
    "prometheus.io/port": "9090"
    "prometheus.io/scrape": "true"
spec:
  type: ClusterIP
  selector:
    app: dapr-sentry
  ports:
    - name: grpc
      port: 443
      targetPort: 50001
      protocol: TCP
      appProtocol: tls
    - name: metrics
      port: 9090
      targetPort: 9090
      protocol: TCP
      appProtocol: http
---
# Source: dapr/charts/dapr_sidecar_injector/templates/dapr_sidecar_injector_service.yaml
apiVersion: v1
kind: Service
metadata:
  name: dapr-sidecar-injector
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'sidecar-injector'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
  annotations:
    "prometheus.io/path": "/"
    "prometheus.io/port": "9090"
    "prometheus.io/scrape": "true"
spec:
  type: ClusterIP
  selector:
    app: dapr-sidecar-injector
  ports:
    - name: https
      port: 443
      targetPort: https
      protocol: TCP
      appProtocol: https
    - name: metrics
      port: 9090
      targetPort: 9090
      protocol: TCP
      appProtocol: http
---
# Source: dapr/charts/dapr_sentry/templates/dapr_sentry_deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-sentry
  namespace: dapr-system
  labels:
    app: dapr-sentry
    app.kubernetes.io/component: 'sentry'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  replicas: 1
  selector:
    matchLabels:
      app: dapr-sentry
  template:
    metadata:
      labels:
        app: dapr-sentry
        app.kubernetes.io/component: 'sentry'
        app.kubernetes.io/managed-by: 'Helm'
        app.kubernetes.io/name: 'dapr'
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/version: '1.18.12-trilby.1'
        "istio.io/dataplane-mode": "none"
        "sidecar.istio.io/inject": "false"
      annotations:
        "dapr.io/control-plane": "sentry"
        "linkerd.io/inject": "disabled"
        "prometheus.io/path": "/"
        "prometheus.io/port": "9090"
        "prometheus.io/scrape": "true"
    spec:
      serviceAccountName: dapr-sentry
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: kubernetes.io/os
                operator: In
                values: ["linux"]
      containers:
        - name: dapr-sentry
          image: "ghcr.io/trilby-dev/sentry:1.18.12-trilby.1"
          command: ["/sentry"]
          args:
            - --mode
            - "kubernetes"
            - --log-level
            - "info"
            - --enable-metrics
            - --metrics-port
            - "9090"
            - --shutdown-delay-duration=3s
            - --trust-domain
            - "cluster.local"
            - "--root-lifetime=8760h"
            - "--root-rotation-interval=2920h"
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - containerPort: 50001
              protocol: TCP
            - name: metrics
              containerPort: 9090
              protocol: TCP
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          livenessProbe:
            httpGet:
              path: /livez
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 10
            periodSeconds: 5
            terminationGracePeriodSeconds: 2
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /healthz
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: credentials
              mountPath: /var/run/secrets/dapr.io/credentials
              readOnly: true
      volumes:
        - name: credentials
          secret:
            secretName: dapr-trust-bundle
            defaultMode: 288
            optional: true
---
# Source: dapr/charts/dapr_sidecar_injector/templates/dapr_sidecar_injector_deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-sidecar-injector
  namespace: dapr-system
  labels:
    app: dapr-sidecar-injector
    app.kubernetes.io/component: 'sidecar-injector'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  replicas: 1
  selector:
    matchLabels:
      app: dapr-sidecar-injector
  template:
    metadata:
      labels:
        app: dapr-sidecar-injector
        app.kubernetes.io/component: 'sidecar-injector'
        app.kubernetes.io/managed-by: 'Helm'
        app.kubernetes.io/name: 'dapr'
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/version: '1.18.12-trilby.1'
        "istio.io/dataplane-mode": "none"
        "sidecar.istio.io/inject": "false"
      annotations:
        "dapr.io/control-plane": "injector"
        "linkerd.io/inject": "disabled"
        "prometheus.io/path": "/"
        "prometheus.io/port": "9090"
        "prometheus.io/scrape": "true"
    spec:
      serviceAccountName: dapr-injector
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: kubernetes.io/os
                operator: In
                values: ["linux"]
      containers:
        - name: dapr-sidecar-injector
          image: "ghcr.io/trilby-dev/injector:1.18.12-trilby.1"
          command: ["/injector"]
          args:
            - --log-level
            - "info"
            - --enable-metrics
            - --metrics-port
            - "9090"
            - --shutdown-delay-duration=3s
            - --healthz-port
            - "8080"
            - --scheduler-enabled=true
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ACTORS_ENABLED
              value: "true"
            - name: ACTORS_SERVICE_ADDRESS
              value: "dapr-placement:50005"
            - name: ACTORS_SERVICE_NAME
              value: "placement"
            - name: DAPR_CONTROL_PLANE_TRUST_DOMAIN
              value: "cluster.local"
            - name: DAPR_SENTRY_ADDRESS
              value: "dapr-sentry.dapr-system.svc.cluster.local:443"
            - name: DAPR_TRUST_ANCHORS_FILE
              value: "/var/run/secrets/dapr.io/tls/ca.crt"
            - name: ENABLE_K8S_DOWNWARD_APIS
              value: "false"
            - name: IGNORE_ENTRYPOINT_TOLERATIONS
              value: "[{\"effect\":\"NoSchedule\",\"key\":\"alibabacloud.com/eci\"},{\"effect\":\"NoSchedule\",\"key\":\"azure.com/aci\"},{\"effect\":\"NoSchedule\",\"key\":\"aws\"},{\"effect\":\"NoSchedule\",\"key\":\"huawei.com/cci\"}]"
            - name: KUBE_CLUSTER_DOMAIN
              value: "cluster.local"
            - name: NATIVE_SIDECAR_ENABLED
              value: "false"
            - name: NATIVE_SIDECAR_IN_JOBS
              value: "true"
            - name: SHARED_INSTANCES_ENABLED
              value: "true"
            - name: SHARED_PROXY_IMAGE
              value: "ghcr.io/trilby-dev/proxy:1.18.12-trilby.1"
            - name: SIDECAR_DROP_ALL_CAPABILITIES
              value: "true"
            - name: SIDECAR_IMAGE
              value: "ghcr.io/dapr/daprd:1.18.12"
            - name: SIDECAR_IMAGE_PULL_POLICY
              value: "IfNotPresent"
            - name: SIDECAR_READ_ONLY_ROOT_FILESYSTEM
              value: "true"
            - name: SIDECAR_RUN_AS_NON_ROOT
              value: "true"
            - name: SIDECAR_TERMINATION_MESSAGE_POLICY
              value: "File"
          ports:
            - name: https
              containerPort: 4000
              protocol: TCP
            - name: metrics
              containerPort: 9090
              protocol: TCP
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          livenessProbe:
            httpGet:
              path: /livez
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 10
            periodSeconds: 5
            terminationGracePeriodSeconds: 2
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /healthz
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
        - name: dapr-identity-token
          projected:
            sources:
            - serviceAccountToken:
                path: token
                expirationSeconds: 600
                audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
---
# Source: dapr/templates/operator.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-operator
  namespace: dapr-system
  labels:
    app: dapr-operator
    app.kubernetes.io/component: 'operator'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  replicas: 1
  selector:
    matchLabels:
      app: dapr-operator
  template:
    metadata:
      labels:
        app: dapr-operator
        app.kubernetes.io/component: 'operator'
        app.kubernetes.io/managed-by: 'Helm'
        app.kubernetes.io/name: 'dapr'
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/version: '1.18.12-trilby.1'
        "istio.io/dataplane-mode": "none"
        "sidecar.istio.io/inject": "false"
      annotations:
        "dapr.io/control-plane": "operator"
        "linkerd.io/inject": "disabled"
        "prometheus.io/path": "/"
        "prometheus.io/port": "9090"
        "prometheus.io/scrape": "true"
    spec:
      serviceAccountName: dapr-operator
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: kubernetes.io/os
                operator: In
                values: ["linux"]
      containers:
        - name: dapr-operator
          image: "ghcr.io/trilby-dev/operator:1.18.12-trilby.1"
          command: ["/operator"]
          args:
            - --watch-interval
            - "0"
            - --max-pod-restarts-per-minute
            - "20"
            - --log-level
            - "info"
            - --trust-anchors-file
            - /var/run/secrets/dapr.io/tls/ca.crt
            - --enable-metrics
            - --metrics-port
            - "9090"
            - --shutdown-delay-duration=3s
            - --default-mode
            - "sidecar"
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - containerPort: 6500
              protocol: TCP
            - name: metrics
              containerPort: 9090
              protocol: TCP
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          livenessProbe:
            httpGet:
              path: /livez
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 10
            periodSeconds: 5
            terminationGracePeriodSeconds: 2
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /healthz
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
            - name: dapr-operator-tmp
              mountPath: /tmp
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
        - name: dapr-identity-token
          projected:
            sources:
            - serviceAccountToken:
                path: token
                expirationSeconds: 600
                audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
        - name: dapr-operator-tmp
          emptyDir:
            medium: Memory
            sizeLimit: 64Mi
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-shared-instances
  namespace: dapr-system
  labels:
    app: dapr-shared-instances
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  replicas: 1
  selector:
    matchLabels:
      app: dapr-shared-instances
  template:
    metadata:
      labels:
        app: dapr-shared-instances
        app.kubernetes.io/component: 'shared-instances'
        app.kubernetes.io/managed-by: 'Helm'
        app.kubernetes.io/name: 'dapr'
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/version: '1.18.12-trilby.1'
        "istio.io/dataplane-mode": "none"
        "sidecar.istio.io/inject": "false"
      annotations:
        "dapr.io/control-plane": "shared-instances"
        "linkerd.io/inject": "disabled"
        "prometheus.io/path": "/"
        "prometheus.io/port": "9090"
        "prometheus.io/scrape": "true"
    spec:
      serviceAccountName: dapr-shared-instances
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: kubernetes.io/os
                operator: In
                values: ["linux"]
      containers:
        - name: dapr-shared-instances
          image: "ghcr.io/trilby-dev/shared-instances:1.18.12-trilby.1"
          command: ["/shared-instances"]
          args:
            - --log-level
            - "info"
            - --enable-metrics
            - --metrics-port
            - "9090"
            - --scheduler-enabled=true
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ACTORS_ENABLED
              value: "true"
            - name: ACTORS_SERVICE_ADDRESS
              value: "dapr-placement:50005"
            - name: ACTORS_SERVICE_NAME
              value: "placement"
            - name: DAPR_CONTROL_PLANE_TRUST_DOMAIN
              value: "cluster.local"
            - name: DAPR_SENTRY_ADDRESS
              value: "dapr-sentry.dapr-system.svc.cluster.local:443"
            - name: DAPR_TRUST_ANCHORS_FILE
              value: "/var/run/secrets/dapr.io/tls/ca.crt"
            - name: ENABLE_K8S_DOWNWARD_APIS
              value: "false"
            - name: IGNORE_ENTRYPOINT_TOLERATIONS
              value: "[{\"effect\":\"NoSchedule\",\"key\":\"alibabacloud.com/eci\"},{\"effect\":\"NoSchedule\",\"key\":\"azure.com/aci\"},{\"effect\":\"NoSchedule\",\"key\":\"aws\"},{\"effect\":\"NoSchedule\",\"key\":\"huawei.com/cci\"}]"
            - name: KUBE_CLUSTER_DOMAIN
              value: "cluster.local"
            - name: NATIVE_SIDECAR_ENABLED
              value: "false"
            - name: NATIVE_SIDECAR_IN_JOBS
              value: "true"
            - name: NETWORK_POLICY_PEERS
              value: "{\"keyClients\":[{\"podSelector\":{}}]}"
            - name: SHARED_INSTANCES_ENABLED
              value: "true"
            - name: SHARED_PROXY_IMAGE
              value: "ghcr.io/trilby-dev/proxy:1.18.12-trilby.1"
            - name: SIDECAR_DROP_ALL_CAPABILITIES
              value: "true"
            - name: SIDECAR_IMAGE
              value: "ghcr.io/dapr/daprd:1.18.12"
            - name: SIDECAR_IMAGE_PULL_POLICY
              value: "IfNotPresent"
            - name: SIDECAR_READ_ONLY_ROOT_FILESYSTEM
              value: "true"
            - name: SIDECAR_RUN_AS_NON_ROOT
              value: "true"
            - name: SIDECAR_TERMINATION_MESSAGE_POLICY
              value: "File"
          ports:
            - name: metrics
              containerPort: 9090
              protocol: TCP
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          livenessProbe:
            httpGet:
              path: /livez
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 10
            periodSeconds: 5
            terminationGracePeriodSeconds: 2
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /healthz
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
---
# Source: dapr/charts/dapr_placement/templates/dapr_placement_statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dapr-placement-server
  namespace: dapr-system
  labels:
    app: dapr-placement-server
    app.kubernetes.io/component: 'placement'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  replicas: 3
  serviceName: dapr-placement-server
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: dapr-placement-server
  template:
    metadata:
      labels:
        app: dapr-placement-server
        app.kubernetes.io/component: 'placement'
        app.kubernetes.io/managed-by: 'Helm'
        app.kubernetes.io/name: 'dapr'
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/version: '1.18.12-trilby.1'
        "istio.io/dataplane-mode": "none"
        "sidecar.istio.io/inject": "false"
      annotations:
        "dapr.io/control-plane": "placement"
        "linkerd.io/inject": "disabled"
        "prometheus.io/path": "/"
        "prometheus.io/port": "9090"
        "prometheus.io/scrape": "true"
    spec:
      serviceAccountName: dapr-placement
      securityContext:
        fsGroup: 65532
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: kubernetes.io/os
                operator: In
                values: ["linux"]
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: topology.kubernetes.io/zone
              labelSelector:
                matchExpressions:
                - key: app
                  operator: In
                  values: [dapr-placement-server]
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchExpressions:
                - key: app
                  operator: In
                  values: [dapr-placement-server]
      containers:
        - name: dapr-placement-server
          image: "ghcr.io/trilby-dev/placement:1.18.12-trilby.1"
          command: ["/placement"]
          args:
            - --id=$(PLACEMENT_ID)
            - --initial-cluster=dapr-placement-server-0=dapr-placement-server-0.dapr-placement-server.dapr-system.svc.cluster.local:8201,dapr-placement-server-1=dapr-placement-server-1.dapr-placement-server.dapr-system.svc.cluster.local:8201,dapr-placement-server-2=dapr-placement-server-2.dapr-placement-server.dapr-system.svc.cluster.local:8201
            - --log-level
            - "info"
            - --replicationFactor=100
            - --max-api-level=10
            - --min-api-level=0
            - --keepalive-time=2s
            - --keepalive-timeout=3s
            - --disseminate-timeout=8s
            - --disseminate-coalesce-window=0s
            - --shutdown-delay-duration=6s
            - --enable-metrics
            - --metrics-port
            - "9090"
            - --tls-enabled
            - --trust-domain=cluster.local
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --sentry-address=dapr-sentry.dapr-system.svc.cluster.local:443
            - --mode=kubernetes
            - --follow-pods
          env:
            - name: PLACEMENT_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - name: api
              containerPort: 50005
              protocol: TCP
            - name: raft-node
              containerPort: 8201
              protocol: TCP
            - name: metrics
              containerPort: 9090
              protocol: TCP
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          livenessProbe:
            httpGet:
              path: /livez
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 10
            periodSeconds: 5
            terminationGracePeriodSeconds: 2
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /healthz
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
        - name: dapr-identity-token
          projected:
            sources:
            - serviceAccountToken:
                path: token
                expirationSeconds: 600
                audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
---
# Source: dapr/charts/dapr_scheduler/templates/dapr_scheduler_statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dapr-scheduler-server
  namespace: dapr-system
  labels:
    app: dapr-scheduler-server
    app.kubernetes.io/component: 'scheduler'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  replicas: 3
  serviceName: dapr-scheduler-server
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: dapr-scheduler-server
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: dapr-scheduler-data-dir
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 16Gi
  template:
    metadata:
      labels:
        app: dapr-scheduler-server
        app.kubernetes.io/component: 'scheduler'
        app.kubernetes.io/managed-by: 'Helm'
        app.kubernetes.io/name: 'dapr'
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/version: '1.18.12-trilby.1'
        "istio.io/dataplane-mode": "none"
        "sidecar.istio.io/inject": "false"
      annotations:
        "dapr.io/control-plane": "scheduler"
        "linkerd.io/inject": "disabled"
        "prometheus.io/path": "/"
        "prometheus.io/port": "9090"
        "prometheus.io/scrape": "true"
    spec:
      serviceAccountName: dapr-scheduler
      securityContext:
        fsGroup: 65532
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: kubernetes.io/os
                operator: In
                values: ["linux"]
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: topology.kubernetes.io/zone
              labelSelector:
                matchExpressions:
                - key: app
                  operator: In
                  values: [dapr-scheduler-server]
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchExpressions:
                - key: app
                  operator: In
                  values: [dapr-scheduler-server]
      containers:
        - name: dapr-scheduler-server
          image: "ghcr.io/trilby-dev/scheduler:1.18.12-trilby.1"
          command: ["/scheduler"]
          args:
            - --id
            - $(SCHEDULER_ID)
            - --etcd-initial-cluster
            - "dapr-scheduler-server-0=https://dapr-scheduler-server-0.dapr-scheduler-server.dapr-system.svc.cluster.local:2380,dapr-scheduler-server-1=https://dapr-scheduler-server-1.dapr-scheduler-server.dapr-system.svc.cluster.local:2380,dapr-scheduler-server-2=https://dapr-scheduler-server-2.dapr-scheduler-server.dapr-system.svc.cluster.local:2380"
            - --etcd-embed=true
            - --etcd-client-port
            - "2379"
            - --etcd-data-dir=/var/run/data/dapr-scheduler/dapr-system/$(SCHEDULER_ID)
            - --etcd-stateful-set=dapr-scheduler-server
            - --etcd-space-quota=9.2E
            - --etcd-compaction-mode=revision
            - --etcd-compaction-retention=10000
            - --etcd-snapshot-count=1000
            - --etcd-max-snapshots=10
            - --etcd-max-wals=5
            - --etcd-backend-batch-limit=10000
            - --etcd-backend-batch-interval=100ms
            - --etcd-max-txn-ops=10000
            - --etcd-experimental-bootstrap-defrag-threshold-megabytes=100
            - --etcd-initial-election-tick-advance=false
            - --etcd-metrics=basic
            - --log-level
            - "info"
            - --enable-metrics
            - --metrics-port
            - "9090"
            - --shutdown-delay-duration=3s
            - --tenant-limits=false
            - --namespace-space-quota=1Gi
            - --tls-enabled
            - --trust-domain=cluster.local
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --sentry-address=dapr-sentry.dapr-system.svc.cluster.local:443
            - --mode=kubernetes
            - --job-list-port=50007
            - --admin-port=50009
            - --workers=2048
          env:
            - name: SCHEDULER_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - containerPort: 50006
              protocol: TCP
            - name: etcd-client
              containerPort: 2379
              protocol: TCP
            - name: etcd-peer
              containerPort: 2380
              protocol: TCP
            - name: metrics
              containerPort: 9090
              protocol: TCP
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          livenessProbe:
            httpGet:
              path: /livez
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 10
            periodSeconds: 5
            terminationGracePeriodSeconds: 2
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /healthz
              port: 8080
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
            - name: dapr-scheduler-data-dir
              mountPath: /var/run/data/dapr-scheduler/
            - name: dapr-scheduler-writeable-identity
              mountPath: /tmp
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
        - name: dapr-identity-token
          projected:
            sources:
            - serviceAccountToken:
                path: token
                expirationSeconds: 600
                audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
        - name: dapr-scheduler-writeable-identity
          emptyDir: {}
---
# Source: dapr/charts/dapr_sidecar_injector/templates/dapr_sidecar_injector_webhook_config.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: dapr-sidecar-injector
  labels:
    app: dapr-sidecar-injector
    app.kubernetes.io/component: 'sidecar-injector'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
webhooks:
  - name: sidecar-injector.dapr.io
    # The injector sets caBundle at run time. Helm preserves fields that were never in a manifest.
    clientConfig:
      service:
        name: dapr-sidecar-injector
        namespace: dapr-system
        path: /mutate
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods]
        operations: [CREATE]
      # The injector annotates the Functions that select a mode, so that OpenFunction does not run
      # its own Dapr proxy for them.
      - apiGroups: [core.openfunction.io]
        apiVersions: [v1beta2]
        resources: [functions]
        operations: [CREATE, UPDATE]
    matchConditions:
      - name: asks-for-dapr
        expression: >-
          request.resource.group == 'core.openfunction.io'
          ? 'trilby.dev/mode' in object.?spec.?serving.?annotations.orValue({})
          : has(object.metadata.annotations)
          && (('dapr.io/enabled' in object.metadata.annotations
          && object.metadata.annotations['dapr.io/enabled'].lowerAscii() != 'false')
          || 'trilby.dev/mode' in object.metadata.annotations
          || 'openfunction.io/enable-dapr' in object.metadata.annotations
          || 'openfunction.io/dapr-service-mode' in object.metadata.annotations)
    namespaceSelector:
      matchExpressions:
      - key: trilby.dev/revision
        operator: DoesNotExist
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    sideEffects: None
    admissionReviewVersions: [v1, v1beta1]
---
# Source: dapr/charts/dapr_operator/templates/dapr_operator_webhook_config.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: dapr-resource-validation
  labels:
    app: dapr-operator
    app.kubernetes.io/component: 'operator'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
webhooks:
  - name: resources.dapr.io
    # The operator sets caBundle at run time. Helm preserves fields that were never in a manifest.
    clientConfig:
      service:
        name: dapr-webhook
        namespace: dapr-system
        path: /validate
    rules:
      - apiGroups: [dapr.io]
        apiVersions: [v1alpha1, v2alpha1]
        resources: [components, configurations, httpendpoints, mcpservers, resiliencies, subscriptions, workflowaccesspolicies]
        operations: [CREATE, UPDATE]
      # The operator warns about a workload with a misspelled annotation or an unusable mode.
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [replicationcontrollers]
        operations: [CREATE, UPDATE]
      - apiGroups: ["apps"]
        apiVersions: [v1]
        resources: [deployments, statefulsets, daemonsets, replicasets]
        operations: [CREATE, UPDATE]
      - apiGroups: ["batch"]
        apiVersions: [v1]
        resources: [jobs, cronjobs]
        operations: [CREATE, UPDATE]
      - apiGroups: ["argoproj.io"]
        apiVersions: [v1alpha1]
        resources: [rollouts]
        operations: [CREATE, UPDATE]
      - apiGroups: ["serving.knative.dev"]
        apiVersions: [v1]
        resources: [services]
        operations: [CREATE, UPDATE]
    matchConditions:
      - name: dapr-resource-or-trilby-annotation
        expression: >-
          request.resource.group == 'dapr.io'
          || !request.userInfo.username.startsWith('system:serviceaccount:kube-system:')
          && (request.resource.resource == 'cronjobs' ? object.?spec.?jobTemplate.orValue({}) : object)
          .?spec.?template.?metadata.?annotations.orValue({}).exists(name,
          name.matches('(?i)^(t[a-z]{4,6}[.]dev/|trilby[.]|dapr[.]io/(mode|relay))'))
    matchPolicy: Exact
    failurePolicy: Ignore
    timeoutSeconds: 2
    sideEffects: None
    admissionReviewVersions: [v1]
---
# Source: dapr/charts/dapr_config/templates/dapr_default_config.yaml
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: daprsystem
  namespace: dapr-system
  labels:
    app.kubernetes.io/component: 'config'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  mtls:
    # Always set this field, because the dapr CLI reads it without checking that it exists.
    enabled: true
    workloadCertTTL: "24h"
    allowedClockSkew: "15m"
    controlPlaneTrustDomain: "cluster.local"
    sentryAddress: "dapr-sentry.dapr-system.svc.cluster.local:443"
---
# Source: dapr/charts/dapr_rbac/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-webhook-configurations
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: [v1]
        resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
        operations: [UPDATE]
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-injector', 'system:serviceaccount:dapr-system:dapr-operator']
  variables:
    - {name: new, expression: "object.webhooks[0]"}
    - {name: old, expression: "oldObject.webhooks[0]"}
  validations:
    - expression: >-
        size(object.webhooks) == 1 && size(oldObject.webhooks) == 1
        && variables.new.?name == variables.old.?name
        && variables.new.?clientConfig.?url == variables.old.?clientConfig.?url
        && variables.new.?clientConfig.?service == variables.old.?clientConfig.?service
        && variables.new.?rules == variables.old.?rules
        && variables.new.?namespaceSelector == variables.old.?namespaceSelector
        && variables.new.?objectSelector == variables.old.?objectSelector
        && variables.new.?matchConditions == variables.old.?matchConditions
        && variables.new.?matchPolicy == variables.old.?matchPolicy
        && variables.new.?failurePolicy == variables.old.?failurePolicy
        && variables.new.?reinvocationPolicy == variables.old.?reinvocationPolicy
        && variables.new.?sideEffects == variables.old.?sideEffects
        && variables.new.?timeoutSeconds == variables.old.?timeoutSeconds
        && variables.new.?admissionReviewVersions == variables.old.?admissionReviewVersions
      message: the Dapr control plane may change only clientConfig.caBundle of its webhook
      reason: Forbidden
---
# Source: dapr/charts/dapr_rbac/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-pod-status
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods/status]
        operations: [UPDATE]
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-sentry']
  validations:
    - expression: >-
        [[dyn(object).?metadata.orValue({}), dyn(oldObject).?metadata.orValue({})]].all(maps,
        maps.all(each, each.all(key, key in ['managedFields']
        || key in maps[0] && key in maps[1] && maps[0][key] == maps[1][key])))
        &&
        [[dyn(object).?status.orValue({}), dyn(oldObject).?status.orValue({})]].all(maps,
        maps.all(each, each.all(key, key in ['conditions']
        || key in maps[0] && key in maps[1] && maps[0][key] == maps[1][key])))
        && object.status.?conditions.orValue([]).filter(each, each.type != 'trilby.dev/TrustAnchorsExpiring')
        == oldObject.status.?conditions.orValue([]).filter(each, each.type != 'trilby.dev/TrustAnchorsExpiring')
        && object.status.?conditions.orValue([]).filter(each, each.type == 'trilby.dev/TrustAnchorsExpiring').size() <= 1
        && object.status.?conditions.orValue([]).all(each, each.type != 'trilby.dev/TrustAnchorsExpiring'
        || size(each.?message.orValue('') + each.?reason.orValue('') + each.?status.orValue('')) <= 512)
      message: sentry may change only the condition trilby.dev/TrustAnchorsExpiring of a pod
      reason: Forbidden
---
# Source: dapr/charts/dapr_rbac/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-workload-status
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: ["replicationcontrollers/status"]
        operations: [UPDATE]
      - apiGroups: ["apps"]
        apiVersions: [v1]
        resources: ["replicasets/status","statefulsets/status","daemonsets/status"]
        operations: [UPDATE]
      - apiGroups: ["batch"]
        apiVersions: [v1]
        resources: ["jobs/status"]
        operations: [UPDATE]
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-injector']
  validations:
    - expression: >-
        [[dyn(object).?metadata.orValue({}), dyn(oldObject).?metadata.orValue({})]].all(maps,
        maps.all(each, each.all(key, key in ['managedFields', 'annotations']
        || key in maps[0] && key in maps[1] && maps[0][key] == maps[1][key])))
        &&
        [[dyn(object).?metadata.?annotations.orValue({}), dyn(oldObject).?metadata.?annotations.orValue({})]].all(maps,
        maps.all(each, each.all(key, key in ['trilby.dev/pod-creation-retried-at']
        || key in maps[0] && key in maps[1] && maps[0][key] == maps[1][key])))
        && object.?status == oldObject.?status
        && size(object.metadata.?annotations[?'trilby.dev/pod-creation-retried-at'].orValue('')) <= 64
      message: the injector may change only the annotation trilby.dev/pod-creation-retried-at of a workload
      reason: Forbidden
---
# Source: dapr/charts/dapr_shared/templates/dapr_shared_admission.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances
  labels:
    app: dapr-shared-instances
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [trilby.dev]
        apiVersions: [v1alpha1]
        resources: [sharedinstances]
        operations: [CREATE, UPDATE]
  matchConditions:
    # Exempt the instances that the controller creates for annotated workloads. A user who can
    # create such a workload can already run pods.
    - name: not-made-for-annotations
      expression: >-
        request.userInfo.username != 'system:serviceaccount:dapr-system:dapr-shared-instances'
    # Another policy confines the rollout controller to one annotation.
    - name: not-a-rollout
      expression: >-
        request.userInfo.username != 'system:serviceaccount:dapr-system:dapr-sidecar-rollouts'
    # Skip metadata-only updates, such as finalizers and labels, which do not affect pods. The
    # annotation is an exception, because it selects daprd's Configuration.
    - name: changes-spec
      expression: >-
        request.operation == 'CREATE' || has(object.spec) != has(oldObject.spec)
        || has(object.spec) && object.spec != oldObject.spec
        || object.metadata.?annotations[?'trilby.dev/workload-configuration'].orValue('')
        != oldObject.metadata.?annotations[?'trilby.dev/workload-configuration'].orValue('')
  validations:
    - expression: authorizer.group('').resource('pods').namespace(request.namespace).check('create').allowed()
      message: a SharedInstance runs pods, so creating or changing one requires permission to create pods in its namespace
      reason: Forbidden
    - expression: >-
        object.?spec.?service.?type.orValue('ClusterIP') == 'ClusterIP'
        || authorizer.group('').resource('services').namespace(request.namespace).check('create').allowed()
      message: spec.service.type exposes a Service, which requires permission to create Services in this namespace; remove the field or request that permission
      reason: Forbidden
    - expression: "!object.?spec.?serviceAccountName.hasValue()"
      message: spec.serviceAccountName is disabled in this cluster; remove the field, or enable it with the Helm value dapr_shared.confinement.allowServiceAccountName
      reason: Forbidden
---
# Source: dapr/charts/dapr_shared/templates/dapr_shared_key_admission.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-api-keys
  labels:
    app: dapr-shared-instances
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [trilby.dev]
        apiVersions: [v1alpha1]
        resources: [apikeys]
        operations: [CREATE, UPDATE]
  matchConditions:
    - name: changes-spec
      expression: request.operation == 'CREATE' || object.spec != oldObject.spec
  validations:
    - expression: "false"
      message: API keys are disabled in this cluster; enable them with the Helm value global.sharedInstances.apiKeys
      reason: Forbidden
    - expression: >-
        object.spec.?allow.orValue([]).size() == 0
        || authorizer.group('').resource('pods').namespace(request.namespace).check('create').allowed()
      message: spec.allow lets the key reach what a pod can reach, which requires permission to create pods in this namespace; remove the field or request that permission
      reason: Forbidden
---
# Source: dapr/charts/dapr_shared/templates/dapr_shared_secret_admission.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-token-secrets
  labels:
    app: dapr-shared-instances
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        operations: [CREATE, UPDATE]
  matchConditions:
    # Running pods read the tokens of an instance by the Secret's name, whatever its metadata is.
    - name: holds-tokens
      expression: >-
        object.metadata.name.endsWith('-shared-token')
        || has(object.metadata.labels)
        && ('trilby.dev/instance' in object.metadata.labels || 'trilby.dev/api-key-of' in object.metadata.labels)
        || has(object.metadata.ownerReferences)
        && object.metadata.ownerReferences.exists(owner, owner.apiVersion.startsWith('trilby.dev/'))
    # Skip updates that cannot plant a token, such as the removal of a finalizer or an owner.
    - name: may-plant-tokens
      expression: >-
        request.operation == 'CREATE'
        || object.?data.orValue({}) != oldObject.?data.orValue({})
        || object.metadata.?labels.orValue({}) != oldObject.metadata.?labels.orValue({})
        || object.metadata.?ownerReferences.orValue([]).exists(owner,
        !(owner in oldObject.metadata.?ownerReferences.orValue([])))
  validations:
    - expression: authorizer.group('').resource('secrets').namespace(request.namespace).name(object.metadata.name).check('get').allowed()
      message: Trilby would accept the tokens in this Secret, so writing it requires permission to read it; remove its trilby.dev labels and owner references and use a name that does not end in -shared-token, or request that permission
      reason: Forbidden
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances-egress
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  paramKind: {"apiVersion":"networking.k8s.io/v1","kind":"NetworkPolicy"}
  matchConstraints:
    resourceRules:
      - {apiGroups: [networking.k8s.io], apiVersions: [v1], resources: [networkpolicies], operations: [CREATE, UPDATE]}
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-shared-instances']
  variables:
    - name: restrictsNamespace
      expression: >-
        'Egress' in params.spec.?policyTypes.orValue([])
        && size(params.spec.?podSelector.?matchLabels.orValue({})) == 0
        && size(params.spec.?podSelector.?matchExpressions.orValue([])) == 0
    - name: appId
      expression: "object.metadata.?labels[?'trilby.dev/instance'].orValue('')"
    - name: ownPeers
      expression: >-
        dyn([[{'podSelector': {'matchLabels': {'trilby.dev/instance': variables.appId}}}],
        [{'podSelector': {'matchLabels': {'trilby.dev/bound-to': variables.appId}}}]])
  validations:
    - expression: >-
        !variables.restrictsNamespace
        || dyn(object).spec.?egress.orValue([]).all(rule, rule.?to.orValue([]) in variables.ownPeers)
      message: in a namespace that restricts egress, the shared instances controller may allow egress only to an instance and its bound pods
      reason: Forbidden
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances-objects
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: ["*"], resources: [serviceaccounts, services, configmaps, secrets], operations: [CREATE, UPDATE, DELETE]}
      - {apiGroups: ["apps"], apiVersions: ["*"], resources: [deployments, daemonsets], operations: [CREATE, UPDATE, DELETE]}
      - {apiGroups: ["autoscaling"], apiVersions: ["*"], resources: [horizontalpodautoscalers], operations: [CREATE, UPDATE, DELETE]}
      - {apiGroups: ["coordination.k8s.io"], apiVersions: ["*"], resources: [leases], operations: [CREATE, UPDATE, DELETE]}
      - {apiGroups: ["gateway.networking.k8s.io"], apiVersions: ["*"], resources: [httproutes, backendtlspolicies], operations: [CREATE, UPDATE, DELETE]}
      - {apiGroups: ["networking.k8s.io"], apiVersions: ["*"], resources: [networkpolicies], operations: [CREATE, UPDATE, DELETE]}
      - {apiGroups: ["policy"], apiVersions: ["*"], resources: [poddisruptionbudgets], operations: [CREATE, UPDATE, DELETE]}
      - {apiGroups: ["rbac.authorization.k8s.io"], apiVersions: ["*"], resources: [roles, rolebindings], operations: [CREATE, UPDATE, DELETE]}
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-shared-instances']
  variables:
    - {name: resource, expression: request.resource.resource}
    - name: versions
      expression: "[dyn(object), dyn(oldObject)].filter(each, each != null).map(each, each.metadata)"
    - {name: name, expression: "string(variables.versions[0].name)"}
    - name: isLeaderLease
      expression: >-
        variables.resource == 'leases' && request.namespace == 'dapr-system'
        && variables.name == 'shared-instances.trilby.dev'
    - name: suffixes
      expression: >-
        {'secrets': ['-shared-token'], 'configmaps': ['-shared-usage'],
        'roles': ['-shared.trilby.dev'], 'rolebindings': ['-shared.trilby.dev'],
        'networkpolicies': ['-shared', '-shared-app'],
        'services': ['-shared', '-shared-app', '-sidecars', '-dapr']}[?variables.resource].orValue(['-shared'])
    # The name of a policy for some of the bound pods ends with a digest of its selector.
    - name: stem
      expression: >-
        variables.resource == 'networkpolicies' && variables.name.matches('-shared-app-[0-9a-f]{16}$')
        ? variables.name.substring(0, size(variables.name) - 17) : variables.name
    - name: labeled
      expression: >-
        variables.versions.filter(each, 'trilby.dev/instance' in each.?labels.orValue({})
        && variables.suffixes.exists(suffix, variables.stem == each.labels['trilby.dev/instance'] + suffix))
    # An instance takes this Service over from the operator, and hands it back.
    - name: isHandover
      expression: >-
        variables.resource == 'services' && variables.name.endsWith('-dapr') && size(variables.labeled) > 0
        && variables.versions.all(each, 'dapr.io/enabled' in each.?labels.orValue({}))
    - name: isKeySecret
      expression: >-
        false && variables.resource == 'secrets'
        && variables.versions.all(each, 'trilby.dev/api-key-of' in each.?labels.orValue({}))
    - name: newOwners
      expression: >-
        object == null ? [] : object.metadata.?ownerReferences.orValue([]).filter(owner,
        oldObject == null || !(owner in oldObject.metadata.?ownerReferences.orValue([])))
  validations:
    - expression: variables.isLeaderLease || !(request.namespace in ["kube-system","kube-public","kube-node-lease","dapr-system"])
      message: "the shared instances controller may not write to the namespaces kube-system, kube-public, kube-node-lease, dapr-system; set trilby.dev/mode to sidecar there"
      reason: Forbidden
    - expression: >-
        size(variables.labeled) == size(variables.versions)
        || variables.isLeaderLease || variables.isHandover || variables.isKeySecret
      message: the shared instances controller may write only objects with the name and the label of an instance
      reason: Forbidden
    - expression: >-
        variables.newOwners.all(owner, owner.apiVersion == 'trilby.dev/v1alpha1'
        && owner.kind in ['SharedInstance', 'ApiKey'])
        && (object == null || variables.isLeaderLease || has(object.metadata.ownerReferences)
        || oldObject != null && !has(oldObject.metadata.ownerReferences))
      message: the shared instances controller may give an object only a SharedInstance or an ApiKey as its owner
      reason: Forbidden
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances-metadata
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: ["*"], resources: [serviceaccounts, services, configmaps, secrets], operations: [CREATE, UPDATE]}
      - {apiGroups: ["apps"], apiVersions: ["*"], resources: [deployments, daemonsets], operations: [CREATE, UPDATE]}
      - {apiGroups: ["autoscaling"], apiVersions: ["*"], resources: [horizontalpodautoscalers], operations: [CREATE, UPDATE]}
      - {apiGroups: ["coordination.k8s.io"], apiVersions: ["*"], resources: [leases], operations: [CREATE, UPDATE]}
      - {apiGroups: ["gateway.networking.k8s.io"], apiVersions: ["*"], resources: [httproutes, backendtlspolicies], operations: [CREATE, UPDATE]}
      - {apiGroups: ["networking.k8s.io"], apiVersions: ["*"], resources: [networkpolicies], operations: [CREATE, UPDATE]}
      - {apiGroups: ["policy"], apiVersions: ["*"], resources: [poddisruptionbudgets], operations: [CREATE, UPDATE]}
      - {apiGroups: ["rbac.authorization.k8s.io"], apiVersions: ["*"], resources: [roles, rolebindings], operations: [CREATE, UPDATE]}
      - {apiGroups: [trilby.dev], apiVersions: ["*"], resources: [sharedinstances, apikeys], operations: [CREATE, UPDATE]}
      - {apiGroups: [events.k8s.io], apiVersions: [v1], resources: [events], operations: [CREATE, UPDATE]}
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-shared-instances']
  variables:
    - {name: old, expression: "oldObject == null ? dyn({}) : dyn(oldObject)"}
    # The new and the old metadata, of the object and of its pod template.
    - name: pairs
      expression: >-
        dyn([[dyn(object).?metadata, variables.old.?metadata],
        [dyn(object).?spec.?template.?metadata, variables.old.?spec.?template.?metadata]].map(pair,
        {'new': pair[0].orValue({}), 'old': pair[1].orValue({})}))
    # This Service has the annotations that the operator gives it for sidecars.
    - name: fields
      expression: >-
        request.resource.resource == 'services' && object.metadata.name.endsWith('-dapr')
        ? ['labels'] : ['labels', 'annotations']
    - name: changes
      expression: >-
        variables.pairs.map(pair, variables.fields.map(field,
        dyn(pair.new[?field].orValue({})).map(key, string(key)).filter(key,
        pair.new[?field][?key] != pair.old[?field][?key]
        && !["dapr.io/","trilby.dev/","prometheus.io/","app.kubernetes.io/managed-by","deprecated.daemonset.template.generation"].exists(prefix, key.startsWith(prefix))).join(' ')).join(' ')).join(' ').trim()
  validations:
    - expression: variables.changes == ''
      messageExpression: >-
        'the shared instances controller may not set the label or annotation ' + variables.changes
        + '; add its prefix to the Helm value dapr_shared.confinement.extraMetadata'
      reason: Forbidden
    - expression: variables.pairs.all(pair, pair.new.?finalizers.orValue([]) == pair.old.?finalizers.orValue([]))
      message: the shared instances controller may not change finalizers
      reason: Forbidden
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances-pods
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [apps], apiVersions: [v1], resources: [deployments, daemonsets], operations: [CREATE, UPDATE]}
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-shared-instances']
  variables:
    - {name: pod, expression: dyn(object).spec.template.spec}
    - {name: containers, expression: "variables.pod.containers + variables.pod.?initContainers.orValue([])"}
    - {name: old, expression: "oldObject == null ? dyn({}) : dyn(oldObject).spec.template"}
    - name: oldContainers
      expression: variables.old.?spec.?containers.orValue([]) + variables.old.?spec.?initContainers.orValue([])
    - name: unknownImages
      expression: >-
        variables.containers.map(each, string(each.image)).filter(image,
        !variables.oldContainers.exists(old, old.image == image)
        && !["ghcr.io/dapr/daprd","ghcr.io/trilby-dev/proxy"].exists(repository,
        image.startsWith(repository) && image.substring(size(repository)).matches('^([:@][^/]+)?$')))
    - name: handlers
      expression: >-
        variables.containers.map(each, [each.?startupProbe, each.?readinessProbe, each.?livenessProbe,
        each.?lifecycle.?postStart, each.?lifecycle.?preStop].map(handler, handler.orValue({})))
  validations:
    - expression: size(variables.unknownImages) == 0
      messageExpression: >-
        'the shared instances controller may not run the image ' + variables.unknownImages[0]
        + '; add its repository to the Helm value dapr_shared.confinement.extraImages'
      reason: Forbidden
    # A workload adopts and deletes the pods that its selector matches.
    - expression: >-
        dyn(object).spec.selector.?matchLabels.orValue({})
        == {'trilby.dev/instance': object.metadata.?labels[?'trilby.dev/instance'].orValue('')}
      message: the shared instances controller may select only the pods of an instance
      reason: Forbidden
    - expression: "!variables.pod.?priorityClassName.orValue('').startsWith('system-')"
      message: the shared instances controller may not use a system priority class; set spec.priorityClassName of the SharedInstance to another class
      reason: Forbidden
    - expression: variables.pod.?serviceAccountName.orValue('') == object.metadata.name
      message: the shared instances controller may run pods only with the service account of their instance; see the Helm value dapr_shared.confinement.allowServiceAccountName
      reason: Forbidden
    - expression: >-
        size(variables.pod.containers) == 1 && variables.pod.containers[0].name == 'daprd'
        && variables.containers.all(each, (each.?command.orValue([]) + each.?args.orValue([]) + [''])[0]
        in ['/daprd', '/dlv', '/proxy'])
        && variables.handlers.all(handlers, handlers.all(each,
        each.?exec.?command.orValue(['/proxy'])[0] == '/proxy'
        && each.?httpGet.?host.orValue('') == '' && each.?tcpSocket.?host.orValue('') == ''))
      message: the shared instances controller may run only daprd and the proxy
      reason: Forbidden
    # The modes are 0444 and 0644.
    - expression: >-
        variables.pod.?volumes.orValue([]).all(volume,
        has(volume.secret) && volume.secret.defaultMode in [292, 420]
        && volume.secret.?items.orValue([]).all(item, !has(item.mode))
        || has(volume.configMap) && volume.configMap.defaultMode in [292, 420]
        && volume.configMap.?items.orValue([]).all(item, !has(item.mode))
        || has(volume.projected) && volume.projected.sources.all(source, has(source.serviceAccountToken)))
      message: the shared instances controller may mount only Secrets and ConfigMaps that are not executable, and the pod's token
      reason: Forbidden
    - expression: >-
        ['hostNetwork', 'hostPID', 'hostIPC', 'nodeName', 'runtimeClassName', 'resourceClaims'].all(field,
        !(field in variables.pod))
        && variables.pod.securityContext.all(field, field in ['runAsNonRoot', 'seccompProfile', 'sysctls'])
        && variables.pod.securityContext.?sysctls.orValue([]).all(sysctl,
        sysctl.name in ['net.ipv4.tcp_keepalive_intvl', 'net.ipv4.tcp_keepalive_time'])
        && variables.pod.securityContext.?seccompProfile.?type.orValue('RuntimeDefault') == 'RuntimeDefault'
        && variables.containers.all(each, each.?ports.orValue([]).all(port, !has(port.hostPort))
        && each.?securityContext.orValue({}).all(field, field in ['allowPrivilegeEscalation', 'capabilities',
        'readOnlyRootFilesystem', 'runAsGroup', 'runAsNonRoot', 'runAsUser', 'seccompProfile'])
        && !each.?securityContext.?allowPrivilegeEscalation.orValue(true)
        && each.?securityContext.?runAsNonRoot.orValue(false) && each.?securityContext.?runAsUser.orValue(1) != 0
        && each.?securityContext.?seccompProfile.?type.orValue('') == 'RuntimeDefault'
        && 'ALL' in each.?securityContext.?capabilities.?drop.orValue([])
        && !each.?securityContext.?capabilities.?add.hasValue())
      message: the shared instances controller may run only pods that pass the restricted Pod Security Standard
      reason: Forbidden
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances-access
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [rbac.authorization.k8s.io], apiVersions: [v1], resources: [roles, rolebindings], operations: [CREATE, UPDATE]}
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-shared-instances']
  variables:
    - name: verbs
      expression: >-
        {'trilby.dev/apikeys': ['list', 'watch'], 'discovery.k8s.io/endpointslices': ['list', 'watch'],
        '/secrets': ['get', 'list'], '/configmaps': ['patch'],
        'coordination.k8s.io/leases': ['get', 'list', 'watch', 'update']}
    - name: instance
      expression: "object.metadata.?labels[?'trilby.dev/instance'].orValue('') + '-shared'"
    - name: names
      expression: "{'configmaps': [variables.instance + '-usage'], 'leases': [string(variables.instance)]}"
    - name: rules
      expression: "dyn(object).?rules.orValue(null) == null ? [] : dyn(object).rules"
  validations:
    - expression: >-
        variables.rules.all(rule, rule.apiGroups.all(group, rule.resources.all(resource,
        rule.verbs.all(verb, verb in variables.verbs[?(group + '/' + resource)].orValue([]))
        && rule.?resourceNames.orValue([]) == variables.names[?resource].orValue([]))))
      message: the shared instances controller may grant only the permissions of an instance
      reason: Forbidden
    # A policy cannot read the Role, so only its name shows that the controller has created it.
    - expression: >-
        request.resource.resource != 'rolebindings'
        || dyn(object).roleRef.kind == 'Role' && dyn(object).roleRef.name == object.metadata.name
        && dyn(object).?subjects.orValue([]).all(subject, subject.kind == 'ServiceAccount'
        && subject.?namespace.orValue('') == request.namespace && subject.name == variables.instance)
      message: the shared instances controller may bind only the Role of an instance, and only to its service account
      reason: Forbidden
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances-network
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [services], operations: [CREATE, UPDATE]}
      - {apiGroups: [networking.k8s.io], apiVersions: [v1], resources: [networkpolicies], operations: [CREATE, UPDATE]}
      - {apiGroups: [policy], apiVersions: [v1], resources: [poddisruptionbudgets], operations: [CREATE, UPDATE]}
      - {apiGroups: [autoscaling], apiVersions: [v2], resources: [horizontalpodautoscalers], operations: [CREATE, UPDATE]}
      - {apiGroups: [gateway.networking.k8s.io], apiVersions: ["*"], resources: [httproutes, backendtlspolicies], operations: [CREATE, UPDATE]}
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-shared-instances']
  variables:
    - {name: resource, expression: request.resource.resource}
    - {name: spec, expression: dyn(object).spec}
    - name: appId
      expression: "object.metadata.?labels[?'trilby.dev/instance'].orValue('')"
    - {name: own, expression: "dyn({'trilby.dev/instance': variables.appId})"}
    - {name: replicaPeers, expression: "dyn([{'podSelector': {'matchLabels': variables.own}}])"}
    - name: isForBoundPods
      expression: variables.resource == 'networkpolicies' && !object.metadata.name.endsWith('-shared')
    - name: isUnchanged
      expression: oldObject != null && dyn(object).spec == dyn(oldObject).spec
  validations:
    - expression: >-
        variables.resource != 'services' || variables.isUnchanged
        || !has(variables.spec.externalIPs) && !has(variables.spec.loadBalancerIP)
        && (variables.spec.?clusterIP.orValue('') == 'None' && variables.spec.type == 'ClusterIP'
        || variables.spec.?selector.orValue({}) == variables.own && variables.spec.type != 'ExternalName'
        && !object.metadata.name.endsWith('-dapr'))
      message: the shared instances controller may create only headless Services and Services for the pods of an instance
      reason: Forbidden
    - expression: >-
        !(variables.resource in ['networkpolicies', 'poddisruptionbudgets']) || variables.isForBoundPods
        || variables.spec.?podSelector.or(variables.spec.?selector).?matchLabels.orValue({}) == variables.own
      message: the shared instances controller may select only the pods of an instance
      reason: Forbidden
    - expression: >-
        !variables.isForBoundPods
        || variables.spec.?podSelector.?matchLabels[?'trilby.dev/bound-to'].orValue('') == variables.appId
        && variables.spec.?ingress.orValue([]).all(rule, rule.?from.orValue([]) == variables.replicaPeers)
        && variables.spec.?egress.orValue([]).all(rule, rule.?to.orValue([]) == variables.replicaPeers)
      message: the shared instances controller may connect only bound pods, and only to their instance
      reason: Forbidden
    - expression: >-
        variables.resource != 'poddisruptionbudgets' || variables.spec.?maxUnavailable.orValue(0) == 1
      message: the shared instances controller may not block evictions
      reason: Forbidden
    - expression: >-
        variables.resource != 'horizontalpodautoscalers'
        || variables.spec.scaleTargetRef.kind == 'SharedInstance'
      message: the shared instances controller may scale only a SharedInstance
      reason: Forbidden
    - expression: >-
        variables.resource != 'backendtlspolicies'
        || variables.spec.targetRefs.all(target, target.name == object.metadata.name)
      message: the shared instances controller may set TLS only for the Service of an instance
      reason: Forbidden
    - expression: >-
        variables.resource != 'httproutes' || variables.isUnchanged
        || variables.spec.?hostnames.orValue([]) == [""
        .replace('{appId}', variables.appId).replace('{namespace}', request.namespace)]
        && variables.spec.parentRefs.all(parent, parent.name == "")
        && variables.spec.rules.all(rule, !has(rule.filters) && rule.backendRefs.all(backend,
        backend.name == object.metadata.name && !has(backend.filters) && !backend[?'namespace'].hasValue()))
      message: the shared instances controller may route only the host name of an app to its instance
      reason: Forbidden
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances-data
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [secrets, configmaps], operations: [CREATE, UPDATE]}
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['system:serviceaccount:dapr-system:dapr-shared-instances']
  variables:
    - {name: data, expression: "dyn(object).?data.orValue({})"}
    - {name: old, expression: "oldObject == null ? dyn({}) : dyn(oldObject).?data.orValue({})"}
    - name: written
      expression: variables.data.filter(key, !(key in variables.old) || variables.old[key] != variables.data[key])
  validations:
    # The dynamic loader runs a file even if it is not executable. f0VMR is the start of an ELF file in
    # base64.
    - expression: >-
        request.resource.resource != 'secrets' || dyn(object).type == 'Opaque'
        && variables.written.all(key, key in ['token', 'relay-keys', 'accepted',
        'app-token', 'daprd-token', 'DAPR_API_TOKEN', 'DAPR_HTTP_ENDPOINT', 'DAPR_GRPC_ENDPOINT']
        && !string(variables.data[key]).startsWith('f0VMR'))
      message: the shared instances controller may write only tokens and endpoints, to opaque Secrets
      reason: Forbidden
    - expression: >-
        request.resource.resource != 'configmaps' || size(variables.written) == 0 && !has(dyn(object).binaryData)
      message: the shared instances controller may not write data to a ConfigMap
      reason: Forbidden
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances-reports
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [UPDATE]}
      - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [UPDATE]}
  matchConditions:
    - name: by-these-users
      expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:.+-shared$')
  validations:
    - expression: >-
        !oldObject.metadata.?labels[?'trilby.dev/instance'].hasValue()
        || ['labels', 'finalizers', 'ownerReferences'].all(field,
        dyn(object.metadata)[?field] == dyn(oldObject.metadata)[?field])
        && object.metadata.?annotations.orValue({}).all(key, key.startsWith('trilby.dev/')
        || object.metadata.?annotations[?key] == oldObject.metadata.?annotations[?key])
      message: a shared instance may not change the metadata of its ConfigMap or its Lease
      reason: Forbidden
---
# Source: dapr/charts/dapr_rbac/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-webhook-configurations
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-webhook-configurations
  validationActions: [Deny]
---
# Source: dapr/charts/dapr_rbac/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-pod-status
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-pod-status
  validationActions: [Deny]
---
# Source: dapr/charts/dapr_rbac/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-workload-status
  labels:
    app.kubernetes.io/component: 'rbac'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-workload-status
  validationActions: [Deny]
---
# Source: dapr/charts/dapr_shared/templates/dapr_shared_admission.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances
  labels:
    app: dapr-shared-instances
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances
  validationActions: [Deny]
---
# Source: dapr/charts/dapr_shared/templates/dapr_shared_key_admission.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-api-keys
  labels:
    app: dapr-shared-instances
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-api-keys
  validationActions: [Deny]
---
# Source: dapr/charts/dapr_shared/templates/dapr_shared_secret_admission.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-token-secrets
  labels:
    app: dapr-shared-instances
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-token-secrets
  validationActions: [Deny]
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances-egress
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances-egress
  validationActions: [Deny]
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances-objects
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances-objects
  validationActions: [Deny]
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances-metadata
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances-metadata
  validationActions: [Deny]
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances-pods
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances-pods
  validationActions: [Deny]
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances-access
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances-access
  validationActions: [Deny]
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances-network
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances-network
  validationActions: [Deny]
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances-data
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances-data
  validationActions: [Deny]
---
# Source: dapr/templates/shared_instances.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances-reports
  labels:
    app.kubernetes.io/component: 'shared-instances'
    app.kubernetes.io/managed-by: 'Helm'
    app.kubernetes.io/name: 'dapr'
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/version: '1.18.12-trilby.1'
spec:
  policyName: dapr-shared-instances-reports
  validationActions: [Deny]
