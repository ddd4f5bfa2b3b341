{{- /* Fails if new pods would get an older minor version of daprd than they get now, unless the
values name the image. An older daprd can stall workflows and ignore access rules. This check reads
the cluster, so `helm template` skips it. `trilby check --to` reports the same problem. */}}
{{- define "trilby.refuseSidecarDowngrade" -}}
{{- $injector := .Values.dapr_sidecar_injector }}
{{- $isNamed := or (contains "/" (toString $injector.image.name)) $injector.extraEnvVars.SIDECAR_IMAGE (get $injector.sidecarDefaults "dapr.io/sidecar-image") }}
{{- if and $injector.enabled (not $isNamed) }}
{{- $next := include "trilby.sidecarImage" . }}
{{- $current := include "trilby.injectedImage" . }}
{{- if and $current (ne $current $next) }}
{{- $from := include "trilby.minorVersion" $current }}
{{- $to := include "trilby.minorVersion" $next }}
{{- if or (not $from) (and $to (semverCompare (print "<" $from ".0") (print $to ".0"))) }}
{{- $change := ternary "whose version is unknown. That could downgrade" "which is newer. That would downgrade" (not $from) }}
{{- fail (printf "new pods would get the sidecar %s instead of %s, %s daprd, which can stall workflows and weaken access rules. To keep the current sidecar, set dapr_sidecar_injector.image.name=%s. To change it, run `trilby check --to %s` first, and set that value to the new image. See docs/guides/migrate.md" $next $current $change $current .Chart.Version) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Returns the sidecar image that the running injector adds by default, or an empty string if
there is no injector. A new revision takes over namespaces from the main control plane. */}}
{{- define "trilby.injectedImage" -}}
{{- $deployment := lookup "apps/v1" "Deployment" .Release.Namespace "dapr-sidecar-injector" }}
{{- if and .Values.global.revision (not $deployment) }}
{{- range (lookup "admissionregistration.k8s.io/v1" "MutatingWebhookConfiguration" "" "dapr-sidecar-injector").webhooks }}
{{- with dig "clientConfig" "service" "namespace" "" . }}
{{- $deployment = lookup "apps/v1" "Deployment" . "dapr-sidecar-injector" }}
{{- end }}
{{- end }}
{{- end }}
{{- $variables := dict }}
{{- range dig "spec" "template" "spec" "containers" list $deployment }}
{{- range .env }}{{ $_ := set $variables .name (.value | default "") }}{{ end }}
{{- end }}
{{- get (get $variables "SIDECAR_DEFAULTS" | default "{}" | fromJson) "dapr.io/sidecar-image" | default (get $variables "SIDECAR_IMAGE") }}
{{- end }}

{{- /* Returns MAJOR.MINOR from the tag of an image reference, or an empty string if the tag is not a
version. */}}
{{- define "trilby.minorVersion" -}}
{{- $name := splitList "@" . | first | splitList "/" | last }}
{{- $pattern := `^[^:]*:([0-9]+\.[0-9]+)\.[0-9]+(-.*)?$` }}
{{- if regexMatch $pattern $name }}{{ regexReplaceAll $pattern $name "${1}" }}{{ end }}
{{- end }}
