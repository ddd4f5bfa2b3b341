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
{{- /* Dapr's values do not know this controller, but a ResourceQuota may require its resources. */}}
{{- $controller := .Subcharts.dapr_shared.Values }}
{{- $_ := set $controller "resources" ($controller.resources | default .Values.dapr_operator.resources) }}
{{ include "shared.deployment" (dict "root" .Subcharts.dapr_shared "env" $env) }}
{{- $sidecars := list $env.SIDECAR_IMAGE $env.SIDECAR_ROLLOUTS_INITIAL_IMAGE (get $injector.Values.sidecarDefaults "dapr.io/sidecar-image") }}
{{ include "shared.confinement" (dict "root" .Subcharts.dapr_shared "images" (append $sidecars $env.SHARED_PROXY_IMAGE | compact)) }}
{{- end }}
