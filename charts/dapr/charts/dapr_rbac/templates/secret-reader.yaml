{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.secretReader.enabled (not .Values.global.revision) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: secret-reader
  namespace: {{ .Values.secretReader.namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-secret-reader
  namespace: {{ .Values.secretReader.namespace }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
subjects:
  - kind: ServiceAccount
    name: default
    namespace: {{ .Values.secretReader.namespace }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: secret-reader
{{- end }}
