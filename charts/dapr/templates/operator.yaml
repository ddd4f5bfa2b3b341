{{- include "trilby.normalizeValues" . -}}
{{- $injector := .Subcharts.dapr_sidecar_injector }}
{{- $env := include "injector.env" $injector | fromYaml }}
{{- $defaults := $injector.Values.extraEnvVars.SIDECAR_DEFAULTS | default $env.SIDECAR_DEFAULTS }}
{{ include "operator.deployment" (dict "root" .Subcharts.dapr_operator "sidecarDefaults" $defaults) }}
