{{- include "trilby.normalizeValues" . -}}
{{- $namespaced := .Values.global.rbac.namespaced }}
{{- $workloadRules := include "rbac.operatorRules" . }}
{{- $clusterRules := $workloadRules }}
{{- if not .Values.global.revision }}
{{- $clusterRules = printf "%s\n%s" $clusterRules (include "rbac.operatorCRDRules" .) }}
{{- end }}
{{- if include "trilby.runsSharedInstances" . }}
{{- $clusterRules = printf "%s\n%s" $clusterRules (include "rbac.operatorNamespaceRules" .) }}
{{- end }}
{{- $releaseRules := printf "%s\n%s" (include "rbac.operatorLeaseRules" .) (include "rbac.trustBundleRules" .) }}
{{ include "rbac.account" (dict "root" . "name" "dapr-operator" "annotations" .Values.serviceAccount.operator.annotations) }}
{{- if not $namespaced }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-operator-admin" "account" "dapr-operator" "namespaced" false "rules" $clusterRules) }}
{{- else }}
{{- $releaseRules = printf "%s\n%s" $releaseRules $workloadRules }}
{{- end }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-operator" "account" "dapr-operator" "namespaced" true "rules" $releaseRules) }}
