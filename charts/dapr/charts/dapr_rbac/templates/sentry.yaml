{{- include "trilby.normalizeValues" . -}}
{{- $clusterRules := include "rbac.sentryClusterRules" . }}
{{- $workloads := include "rbac.sentryWorkloadRules" . }}
{{- $workloads = printf "%s\n%s" $workloads (include "rbac.sentryEventRules" .) }}
{{- $releaseRules := include "rbac.sentryBundleRules" . }}
{{- if .Values.global.rbac.namespaced }}
{{- $releaseRules = printf "%s\n%s" $releaseRules $workloads }}
{{- else }}
{{- $clusterRules = printf "%s\n%s" $clusterRules $workloads }}
{{- end }}
{{ include "rbac.account" (dict "root" . "name" "dapr-sentry" "annotations" .Values.serviceAccount.sentry.annotations) }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-sentry" "account" "dapr-sentry" "namespaced" false "rules" $clusterRules) }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-sentry" "account" "dapr-sentry" "namespaced" true "rules" $releaseRules) }}
