apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-dashboard
  namespace: {{ .Release.Namespace }}
---
# The console has read-only access, and none to Secrets. The role is not named after the chart,
# because `dapr init -k` aborts if it finds a ClusterRole named `dapr-dashboard`, which it assumes
# belongs to Dapr's former dashboard.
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
  # Authenticate users who log in, and check which resources they may see.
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
    resources: [apikeys, sharedinstances, sidecarrollouts]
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
# Bind this role to a team to let it view its namespaces in the console. The role is not aggregated
# to `view`, because a Component may contain a plain-text password.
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
