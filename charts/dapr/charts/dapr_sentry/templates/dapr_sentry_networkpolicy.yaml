{{- include "trilby.normalizeValues" . -}}
{{- $api := list .Values.ports.targetPort }}
{{- $oidc := ternary (list 9080) list .Values.oidc.enabled }}
{{ include "trilby.networkPolicy" (dict "root" . "app" "dapr-sentry" "sidecars" $api "controlPlane" $api "public" $oidc) }}
