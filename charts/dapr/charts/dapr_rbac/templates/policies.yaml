{{- include "trilby.normalizeValues" . -}}
{{- /* RBAC cannot limit a patch to one field, so these policies do. */}}
{{- if .Values.admissionPolicies.enabled }}
{{ include "rbac.policy" (dict "root" . "name" "dapr-webhook-configurations" "accounts" (list "dapr-injector" "dapr-operator") "rules" (include "rbac.webhookPolicyRules" .) "checks" (include "rbac.webhookPolicyChecks" .)) }}
---
{{ include "rbac.policy" (dict "root" . "name" "dapr-pod-status" "accounts" (list "dapr-sentry") "rules" (include "rbac.podStatusPolicyRules" .) "checks" (include "rbac.podStatusPolicyChecks" .)) }}
---
{{ include "rbac.policy" (dict "root" . "name" "dapr-workload-status" "accounts" (list "dapr-injector") "rules" (include "rbac.workloadStatusPolicyRules" . | trim) "checks" (include "rbac.workloadStatusPolicyChecks" .)) }}
{{- end }}
