{{- /* Allows the scheduler to watch namespaces, so that it can delete the jobs of deleted ones. */}}
{{- define "rbac.schedulerRules" -}}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
{{- end }}

{{- /* Allows the scheduler to read its replica count before it adds or removes an etcd member. */}}
{{- define "rbac.schedulerScalingRules" -}}
- apiGroups: [apps]
  resources: [statefulsets]
  resourceNames: [dapr-scheduler-server]
  verbs: [get]
{{- end }}

{{- /* Allows the scheduler to record its newest write to PostgreSQL. */}}
{{- define "rbac.schedulerWatermarkRules" -}}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [dapr-scheduler-watermark]
  verbs: [get, patch]
{{- end }}
