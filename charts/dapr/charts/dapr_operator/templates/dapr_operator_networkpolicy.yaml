{{- include "trilby.normalizeValues" . -}}
{{ include "trilby.networkPolicy" (dict "root" . "app" "dapr-operator" "sidecars" (list .Values.ports.targetPort) "webhook" (list 19443)) }}
