apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-dashboard
  namespace: {{ .Release.Namespace }}
---
# It reads, and no Secrets. The name is not that of the chart: `dapr init -k` takes a ClusterRole `dapr-dashboard` for the old one, and stops.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trilby-console
rules:
  - apiGroups: [""]
    resources: [namespaces, nodes, pods, services, persistentvolumeclaims, events]
    verbs: [get, list, watch]
  {{- if .Values.logs.enabled }}
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  {{- end }}
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [dapr-trust-bundle]
    verbs: [get, list, watch]
  - apiGroups: [apps]
    resources: [deployments, statefulsets, daemonsets]
    verbs: [get, list, watch]
  - apiGroups: [batch]
    resources: [jobs, cronjobs]
    verbs: [get, list, watch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get, list, watch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    verbs: [get, list, watch]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get, list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    resourceNames: [dapr-secret-reader]
    verbs: [get, list, watch]
  {{- if .Values.login.tlsSecret }}
  # Who somebody is, and what they may see.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
  {{- end }}
  - apiGroups: [dapr.io]
    resources: [components, configurations, httpendpoints, mcpservers, resiliencies, subscriptions, workflowaccesspolicies]
    verbs: [get, list, watch]
  - apiGroups: [trilby.dev]
    resources: [sharedinstances]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trilby-console
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trilby-console
subjects:
  - kind: ServiceAccount
    name: dapr-dashboard
    namespace: {{ .Release.Namespace }}
{{- if .Values.login.tlsSecret }}
---
# For RoleBindings of teams. Not aggregated to `view`, since a Component may hold a password in plain text.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trilby-console-viewer
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  {{- if .Values.logs.enabled }}
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  {{- end }}
  - apiGroups: [dapr.io]
    resources: [components, configurations, httpendpoints, mcpservers, resiliencies, subscriptions, workflowaccesspolicies]
    verbs: [list]
{{- end }}
