{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.global.actors.enabled (eq .Values.global.actors.serviceName "placement") }}
{{- $state := ternary (list 8080) list .Values.metadataEnabled }}
{{ include "trilby.networkPolicy" (dict "root" . "app" "dapr-placement-server" "sidecars" (list .Values.ports.apiPort) "replicas" (list .Values.ports.raftRPCPort) "monitoring" $state) }}
{{- end }}
