{{- include "trilby.normalizeValues" . -}}
{{- $clusterRules := include "rbac.injectorClusterRules" . }}
{{- $workloadRules := include "rbac.injectorComponentRules" . }}
{{- $releaseRules := printf "%s\n%s" (include "rbac.injectorConfigurationRules" .) (include "rbac.trustBundleRules" .) }}
{{- if .Values.admissionPolicies.enabled }}
{{- $workloadRules = printf "%s\n%s" $workloadRules (include "rbac.injectorRetryRules" .) }}
{{- $releaseRules = printf "%s\n%s" $releaseRules (include "rbac.injectorProbeRules" .) }}
{{- end }}
{{- if .Values.global.sidecarRollouts.enabled }}
{{- $releaseRules = printf "%s\n%s" $releaseRules (include "rbac.sidecarImageRules" .) }}
{{- end }}
{{- if .Values.global.rbac.namespaced }}
{{- $releaseRules = printf "%s\n%s" $releaseRules $workloadRules }}
{{- else }}
{{- $clusterRules = printf "%s\n%s" $clusterRules $workloadRules }}
{{- end }}
{{ include "rbac.account" (dict "root" . "name" "dapr-injector" "annotations" .Values.serviceAccount.injector.annotations) }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-injector" "account" "dapr-injector" "namespaced" false "rules" $clusterRules) }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-injector" "account" "dapr-injector" "namespaced" true "rules" $releaseRules) }}
