{{- /* Jobs of a namespace that is gone go with it. */}}
{{- define "rbac.schedulerRules" -}}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
{{- end }}

{{- /* A replica reads the desired replica count before it adds or removes an etcd member. */}}
{{- define "rbac.schedulerScalingRules" -}}
- apiGroups: [apps]
  resources: [statefulsets]
  resourceNames: [dapr-scheduler-server]
  verbs: [get]
{{- end }}
