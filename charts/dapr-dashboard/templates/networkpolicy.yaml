{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- /* A rule with an empty `from` would allow all peers, so such a rule is omitted. */}}
{{- $rules := list }}
{{- if and .Values.login.tlsSecret $policy.login }}
{{- $rules = append $rules (dict "from" $policy.login "ports" (list (dict "port" 8443))) }}
{{- end }}
{{- if $policy.monitoring }}
{{- $rules = append $rules (dict "from" $policy.monitoring "ports" (list (dict "port" 9090))) }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dapr-dashboard
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-dashboard
spec:
  podSelector:
    matchLabels:
      app: dapr-dashboard
  policyTypes: [Ingress]
  # Kubelet probes and port forwarding are not subject to NetworkPolicies.
  ingress:
    {{- toYaml $rules | nindent 4 }}
{{- end }}
