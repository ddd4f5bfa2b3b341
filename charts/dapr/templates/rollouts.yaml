{{- include "trilby.normalizeValues" . -}}
{{- /* The parent chart renders the rollout controller, because it depends on the values of the
injector and of sentry. */}}
{{- $rollouts := .Values.global.sidecarRollouts }}
{{- if or $rollouts.enabled .Values.dapr_sentry.rotation.restarts }}
{{- $image := "" }}
{{- if $rollouts.enabled }}
{{- $image = include "trilby.sidecarImage" . }}
{{- end }}
{{- $context := dict "root" .Subcharts.dapr_rollouts "image" $image }}
{{- range list "access" "policies" "deployment" "images" "alerts" }}
{{- with include (print "rollouts." .) $context | trim }}
---
{{ . }}
{{- end }}
{{- end }}
{{- with include "trilby.networkPolicy" (dict "root" .Subcharts.dapr_rollouts "app" "dapr-sidecar-rollouts") | trim }}
---
{{ . }}
{{- end }}
{{- end }}
