{{- /* Renders the labels that every object has. The values in global.k8sLabels are templates that
can refer to the release and to the subchart's values. */}}
{{- define "trilby.labels" -}}
{{ tpl (toYaml .Values.global.k8sLabels) . }}
{{- end }}

{{- /* Expands an image name to a full image reference. Takes (list root name). */}}
{{- define "trilby.image" -}}
{{- $global := (index . 0).Values.global }}
{{- $name := index . 1 }}
{{- if contains "/" $name }}{{ $name }}{{ else }}{{ printf "%s/%s:%v" $global.registry $name $global.tag }}{{ end }}
{{- end }}

{{- /* Returns the name of a cluster-scoped object. The revision is appended, so that each control
plane has its own object. Takes (list root name). */}}
{{- define "trilby.clusterScopedName" -}}
{{- index . 1 }}{{ with (index . 0).Values.global.revision }}-{{ . }}{{ end }}
{{- end }}

{{- define "trilby.sentryAddress" -}}
{{ .Values.global.mtls.sentryAddress | default (printf "dapr-sentry.%s.svc%s:443" .Release.Namespace .Values.global.dnsSuffix) }}
{{- end }}

{{- /* Returns sentry's SPIFFE ID, the audience of the tokens that authenticate services to it. */}}
{{- define "trilby.sentryID" -}}
spiffe://{{ .Values.global.mtls.controlPlaneTrustDomain }}/ns/{{ .Release.Namespace }}/dapr-sentry
{{- end }}

{{- /* Renders the Prometheus scrape annotations merged with the given annotations, which take
precedence. Takes (list root annotations). Renders nothing if there are no annotations. */}}
{{- define "trilby.annotations" -}}
{{- $global := (index . 0).Values.global }}
{{- $all := dict }}
{{- if $global.prometheus.enabled }}
{{- $all = dict "prometheus.io/scrape" "true" "prometheus.io/port" $global.prometheus.port "prometheus.io/path" "/" }}
{{- end }}
{{- range $key, $value := index . 1 }}{{ $_ := set $all $key $value }}{{ end }}
{{- include "trilby.stringMap" $all }}
{{- end }}

{{- /* Renders a map with every value quoted, for fields where Kubernetes requires strings. */}}
{{- define "trilby.stringMap" -}}
{{- range $key, $value := . }}
{{ $key | quote }}: {{ $value | toString | quote }}
{{- end }}
{{- end }}

{{- /* Renders the IP family fields of a Service. */}}
{{- define "trilby.ipFamilies" -}}
{{- with .Values.global.ipFamilyPolicy }}
ipFamilyPolicy: {{ . }}
{{- end }}
{{- with .Values.global.ipFamilies }}
ipFamilies: {{ toJson . }}
{{- end }}
{{- end }}

{{- /* Renders the metrics port of a Service, if metrics are enabled. */}}
{{- define "trilby.metricsServicePort" -}}
{{- if .Values.global.prometheus.enabled }}
- name: metrics
  port: {{ .Values.global.prometheus.port }}
  targetPort: {{ .Values.global.prometheus.port }}
  protocol: TCP
  appProtocol: http
{{- end }}
{{- end }}

{{- /* Returns "true" if this release runs the shared instances controller, and an empty string
otherwise. The control plane without a revision runs it for the whole cluster. */}}
{{- define "trilby.runsSharedInstances" -}}
{{- if and .Values.global.sharedInstances.enabled (not .Values.global.revision) }}true{{ end }}
{{- end }}

{{- /* Expands dapr_sidecar_injector.image.name. Takes (list root name). The default is not in
values.yaml, so that the chart can tell whether the user has chosen an image. */}}
{{- define "trilby.daprdImage" -}}
{{- include "trilby.image" (list (index . 0) (index . 1 | default "ghcr.io/dapr/daprd:1.18.12")) }}
{{- end }}

{{- /* Returns the sidecar image that the injector is configured with. Takes the parent chart. */}}
{{- define "trilby.sidecarImage" -}}
{{- $injector := .Values.dapr_sidecar_injector }}
{{- $injector.extraEnvVars.SIDECAR_IMAGE | default (include "trilby.daprdImage" (list . $injector.image.name)) }}
{{- end }}
