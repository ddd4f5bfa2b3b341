{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.global.actors.enabled (eq .Values.global.actors.serviceName "placement") }}
{{- $pods := include "rbac.placementRules" . }}
{{- $releaseRules := list (include "rbac.trustBundleRules" .) (include "rbac.podEventRules" .) | join "\n" }}
{{- if .Values.global.rbac.namespaced }}
{{- $releaseRules = printf "%s\n%s" $releaseRules $pods }}
{{- end }}
{{ include "rbac.account" (dict "root" . "name" "dapr-placement" "annotations" .Values.serviceAccount.placement.annotations) }}
{{- if not .Values.global.rbac.namespaced }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-placement" "account" "dapr-placement" "namespaced" false "rules" $pods) }}
{{- end }}
---
{{ include "rbac.role" (dict "root" . "name" "dapr-placement" "account" "dapr-placement" "namespaced" true "rules" $releaseRules) }}
{{- end }}
