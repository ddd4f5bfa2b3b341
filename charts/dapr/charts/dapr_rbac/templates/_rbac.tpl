{{- /* Renders a ServiceAccount. Takes a dict with root, name and annotations. */}}
{{- define "rbac.account" -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .name }}
  namespace: {{ .root.Release.Namespace }}
  labels:
    {{- include "trilby.labels" .root | nindent 4 }}
  {{- with .annotations }}
  annotations:
    {{- include "trilby.includeIndented" (list "trilby.stringMap" . 4) }}
  {{- end }}
{{- end }}

{{- /* Renders a Role or ClusterRole and its binding to a service account. Takes a dict with root,
name, account, rules (YAML text) and namespaced. Keep the names stable, because the roleRef of an
existing binding is immutable. */}}
{{- define "rbac.role" -}}
{{- $kind := ternary "Role" "ClusterRole" .namespaced -}}
{{- $name := .name }}
{{- if not .namespaced }}{{ $name = include "trilby.clusterScopedName" (list .root .name) }}{{ end -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $name }}
  {{- if .namespaced }}
  namespace: {{ .root.Release.Namespace }}
  {{- end }}
  labels:
    {{- include "trilby.labels" .root | nindent 4 }}
{{- if .rules }}
rules:
  {{- .rules | nindent 2 }}
{{- else }}
rules: []
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- if .namespaced }}
  namespace: {{ .root.Release.Namespace }}
  {{- end }}
  labels:
    {{- include "trilby.labels" .root | nindent 4 }}
subjects:
  - kind: ServiceAccount
    name: {{ .account }}
    namespace: {{ .root.Release.Namespace }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $name }}
{{- end }}

{{- /* Allows a service to read the root certificates as soon as sentry publishes them. The kubelet
can take a minute to update the mounted volume. */}}
{{- define "rbac.trustBundleRules" -}}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [dapr-trust-bundle]
  verbs: [get]
{{- end }}

{{- /* Allows a service to find out which sidecar image a pod gets during a rollout. */}}
{{- define "rbac.sidecarImageRules" -}}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [dapr-sidecar-images]
  verbs: [list, watch]
{{- end }}

{{- /* Allows a service to publish Events about its own pod. */}}
{{- define "rbac.podEventRules" -}}
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
{{- end }}
