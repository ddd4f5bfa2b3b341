{{- /* Allows placement to watch pods, so that it can move actors off a terminating pod while the
pod's sidecar still responds. */}}
{{- define "rbac.placementRules" -}}
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
{{- end }}
