{{- include "trilby.normalizeValues" . -}}
{{- /* Some clusters admit pods with a system priority class only in namespaces that have a
ResourceQuota for that class. */}}
{{- if has .Values.global.priorityClassName (list "system-node-critical" "system-cluster-critical") }}
apiVersion: v1
kind: ResourceQuota
metadata:
  name: system-critical-quota
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  hard:
    pods: "1000"
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: [{{ .Values.global.priorityClassName }}]
{{- end }}
