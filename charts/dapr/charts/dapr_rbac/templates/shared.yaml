{{- include "trilby.normalizeValues" . -}}
{{- if include "trilby.runsSharedInstances" . }}
{{- $namespaced := .Values.global.rbac.namespaced }}
{{- $workloadRules := include "rbac.sharedRules" . }}
{{- $releaseRules := include "rbac.sharedLeaseRules" . }}
{{- if .Values.global.sidecarRollouts.enabled }}
{{- $releaseRules = printf "%s\n%s" $releaseRules (include "rbac.sidecarImageRules" .) }}
{{- end }}
{{ include "rbac.account" (dict "root" . "name" "dapr-shared-instances" "annotations" .Values.serviceAccount.sharedInstances.annotations) }}
{{- if not $namespaced }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-shared-instances" "account" "dapr-shared-instances" "namespaced" false "rules" (printf "%s\n%s" $workloadRules (include "rbac.sharedClusterRules" .))) }}
{{- else }}
{{- $releaseRules = printf "%s\n%s" $releaseRules $workloadRules }}
{{- end }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-shared-instances" "account" "dapr-shared-instances" "namespaced" true "rules" $releaseRules) }}
{{- end }}
