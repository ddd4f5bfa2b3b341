{{- include "trilby.normalizeValues" . -}}
{{- if include "trilby.runsSharedInstances" . }}
{{- $injector := .Subcharts.dapr_sidecar_injector }}
{{- $env := include "injector.env" $injector | fromYaml }}
{{- range $key, $value := $injector.Values.extraEnvVars }}{{ $_ := set $env $key (toString $value) }}{{ end }}
{{- with .Values.dapr_shared.networkPolicy }}
{{- $peers := pick . "callers" "monitoring" "keyClients" }}
{{- with $.Values.dapr_shared.gateway.namespace }}
{{- $gateways := dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" .)) }}
{{- $_ := set $peers "keyClients" (append $peers.keyClients $gateways) }}
{{- end }}
{{- if $.Values.global.serviceMesh.ambient }}{{ $_ := set $peers "ambient" true }}{{ end }}
{{- if $.Values.global.sidecarRollouts.enabled }}
{{- $namespace := dict "matchLabels" (dict "kubernetes.io/metadata.name" $.Release.Namespace) }}
{{- $controller := dict "matchLabels" (dict "app" "dapr-sidecar-rollouts") }}
{{- $_ := set $peers "rollouts" (list (dict "namespaceSelector" $namespace "podSelector" $controller)) }}
{{- end }}
{{- if .enabled }}{{ $_ := set $env "NETWORK_POLICY_PEERS" (toJson $peers) }}{{ end }}
{{- end }}
{{- with .Values.dapr_shared.gateway }}
{{- $gateway := pick . "name" "namespace" "sectionName" "hostname" "port" }}
{{- if .name }}{{ $_ := set $env "API_KEY_GATEWAY" (toJson $gateway) }}{{ end }}
{{- end }}
{{ include "shared.deployment" (dict "root" .Subcharts.dapr_shared "env" $env) }}
{{- end }}
