{{- include "trilby.normalizeValues" . -}}
{{- /* Some clusters admit pods with a system priority class only in namespaces that have a
ResourceQuota for that class. The parent chart renders the quota, because each service can have its
own class. */}}
{{- $used := list .Values.global.priorityClassName }}
{{- range .Subcharts }}{{ $used = append $used .Values.priorityClassName }}{{ end }}
{{- $classes := list }}
{{- range list "system-cluster-critical" "system-node-critical" }}
{{- if has . $used }}{{ $classes = append $classes . }}{{ end }}
{{- end }}
{{- if $classes }}
apiVersion: v1
kind: ResourceQuota
metadata:
  name: system-critical-quota
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" .Subcharts.dapr_rbac | nindent 4 }}
spec:
  hard:
    pods: "1000"
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: [{{ join ", " $classes }}]
{{- end }}
