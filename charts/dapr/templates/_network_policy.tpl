{{- /* Renders the NetworkPolicy of one service. Takes a dict with root, app, and an optional list
of ports for each kind of client: sidecars, controlPlane, webhook, replicas, backups, monitoring and
public. */}}
{{- define "trilby.networkPolicy" -}}
{{- $global := .root.Values.global }}
{{- $policy := $global.networkPolicy }}
{{- if $policy.enabled }}
{{- $metrics := ternary (list $global.prometheus.port) list $global.prometheus.enabled }}
{{- $console := dict "podSelector" (dict "matchLabels" (dict "app" "dapr-dashboard")) }}
{{- $replicas := dict "podSelector" (dict "matchLabels" (dict "app" .app)) }}
{{- $backups := dict "podSelector" (dict "matchLabels" (dict "app" "dapr-scheduler-backups")) }}
{{- $services := list "dapr-operator" "dapr-sidecar-injector" "dapr-placement-server" "dapr-scheduler-server" "dapr-scheduler-backups" }}
{{- $controlPlane := dict "podSelector" (dict "matchExpressions" (list (dict "key" "app" "operator" "In" "values" $services))) }}
{{- $apiServer := $policy.apiServer }}
{{- $monitoring := $policy.monitoring }}
{{- $rules := list
  (dict "ports" .sidecars "from" $policy.sidecars)
  (dict "ports" .controlPlane "from" (list $controlPlane))
  (dict "ports" .replicas "from" (list $replicas))
  (dict "ports" .backups "from" (list $backups))
  (dict "ports" .webhook "from" $apiServer "open" true)
  (dict "ports" .public "open" true)
  (dict "ports" .monitoring "from" $monitoring)
  (dict "ports" $metrics "from" (concat (list $console) $monitoring $apiServer)) }}
{{- $isAmbient := and $global.serviceMesh.ambient (not $global.serviceMesh.excludeControlPlane) }}
{{- if $isAmbient }}
{{- $peers := concat $policy.sidecars (list $controlPlane $replicas $console) $monitoring }}
{{- $rules = append $rules (dict "ports" (list 15008) "from" $peers) }}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .app }}
  namespace: {{ .root.Release.Namespace }}
  labels:
    app: {{ .app }}
    {{- include "trilby.labels" .root | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app: {{ .app }}
  policyTypes: [Ingress]
  ingress:
    {{- range $rules }}
    {{- /* A rule without peers allows all sources, so render one only if it is marked open. */}}
    {{- if and .ports (or .from .open) }}
    - ports:
        {{- range .ports }}
        - {protocol: TCP, port: {{ int64 . }}}
        {{- end }}
      {{- with .from }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- end }}
    {{- if $isAmbient }}
    # Istio's ambient mode gives these source addresses to the kubelet's probes.
    - from:
        - ipBlock: {cidr: 169.254.7.127/32}
        - ipBlock: {cidr: "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128"}
    {{- end }}
{{- end }}
{{- end }}
