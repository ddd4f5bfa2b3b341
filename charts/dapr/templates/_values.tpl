{{- /* Converts the values in place to the types that the templates expect. Renders nothing. Every
template includes it first, because Helm does not define the order in which it renders them. */}}
{{- define "trilby.normalizeValues" -}}
{{- if not .valuesAreNormalized }}
{{- $_ := set . "valuesAreNormalized" true }}
{{- $known := include "trilby.knownValues" . | fromYaml }}
{{- include "trilby.normalize" (list .Values (pick $known "global")) }}
{{- include "trilby.normalize" (list .Values (get $known .Chart.Name | default dict)) }}
{{- range .Subcharts }}{{ include "trilby.normalizeValues" . }}{{ end }}
{{- end }}
{{- end }}

{{- /* Normalizes one section. Takes (list values known). Quoted numbers and booleans lose their
quotes. Helm removes a value that is null, so a missing value gets its fallback. */}}
{{- define "trilby.normalize" -}}
{{- $values := index . 0 }}
{{- range $key, $known := index . 1 }}
{{- $value := index $values $key }}
{{- if kindIs "map" $known }}
{{- $value = $value | default dict }}
{{- include "trilby.normalize" (list $value $known) }}
{{- else if kindIs "invalid" $value }}
{{- $value = index $known 1 }}
{{- else if eq (first $known) "boolean" }}
{{- $value = eq (toString $value) "true" }}
{{- else if and (eq (first $known) "integer") $value }}
{{- $value = int64 $value }}
{{- else if eq (first $known) "array" }}
{{- $value = $value | default list }}
{{- else if eq (first $known) "object" }}
{{- $value = $value | default dict }}
{{- range $name, $entry := $value }}
{{- if kindIs "invalid" $entry }}{{ $_ := unset $value $name }}{{ end }}
{{- end }}
{{- end }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $values $key }}{{ else }}{{ $_ := set $values $key $value }}{{ end }}
{{- end }}
{{- end }}

{{- /* Returns the paths of the values that have no effect, one per line. In a subchart, unknown
keys directly under `global` are not listed, because they may belong to another chart. */}}
{{- define "trilby.ignoredValues" -}}
{{- $known := include "trilby.knownValues" . | fromYaml }}
{{- if contains "/charts/" .Template.BasePath }}
{{- range $key, $_ := .Values.global }}
{{- if not (hasKey $known.global $key) }}{{ $_ := set $known.global $key list }}{{ end }}
{{- end }}
{{- end }}
{{- include "trilby.unknownKeys" (list .Values $known "") | trim }}
{{- end }}

{{- /* Returns the paths of the unknown keys in one section. Takes (list values known prefix). */}}
{{- define "trilby.unknownKeys" -}}
{{- $known := index . 1 }}
{{- range $key, $value := index . 0 }}
{{- $path := print (index $ 2) $key }}
{{- if kindIs "map" (get $known $key) }}
{{- include "trilby.unknownKeys" (list $value (get $known $key) (print $path ".")) }}
{{- else if not (or (hasKey $known $key) (kindIs "invalid" $value)) }}
{{ $path }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Returns the paths of the values that select images of Dapr's control plane, separated by
commas. Those images do not accept this chart's arguments. global.registry and global.tag count only
if an image uses them. */}}
{{- define "trilby.daprImageValues" -}}
{{- $registries := `^(ghcr\.io/dapr|((index\.|registry-1\.)?docker\.io/|mcr\.microsoft\.com/)?daprio)(/|$)` }}
{{- $version := `v?1\.[0-9]+[^/]*$` }}
{{- $global := .Values.global }}
{{- $tag := toString $global.tag }}
{{- $found := list }}
{{- range list "dapr_operator.image" "dapr_placement.image" "dapr_scheduler.image" "dapr_sentry.image" "dapr_sidecar_injector.injectorImage" }}
{{- $name := dig (split "." .)._0 (split "." .)._1 "name" "" $.Values.AsMap }}
{{- $hasDaprTag := and (regexMatch (print ":" $version) $name) (not (regexMatch ":[^/]*trilby[^/]*$" $name)) }}
{{- /* Older Dapr releases have all services in one image, named dapr. */}}
{{- if or (eq $name "dapr") (regexMatch $registries $name) $hasDaprTag }}
{{- $found = append $found (print . ".name") }}
{{- end }}
{{- if not (contains "/" $name) }}
{{- $isDaprRegistry := regexMatch $registries (toString $global.registry) }}
{{- if $isDaprRegistry }}{{ $found = append $found "global.registry" }}{{ end }}
{{- if and (not (contains "trilby" $tag)) (or $isDaprRegistry (regexMatch (print "^" $version) $tag)) }}
{{- $found = append $found "global.tag" }}
{{- end }}
{{- end }}
{{- end }}
{{- $found | uniq | sortAlpha | join ", " }}
{{- end }}
