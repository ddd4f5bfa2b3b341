{{- with .Values.ingress }}
{{- if .host }}
{{- if not $.Values.login.tlsSecret }}
{{- fail "ingress.host exposes the console to the network, so users must log in: set login.tlsSecret" }}
{{- end }}
{{- if not (or .tlsSecret .tlsTerminatedElsewhere) }}
{{- fail "ingress.host without TLS would receive Kubernetes tokens in plain text: set ingress.tlsSecret, or set ingress.tlsTerminatedElsewhere=true if a load balancer or the controller's default certificate provides TLS" }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: dapr-dashboard
  namespace: {{ $.Release.Namespace }}
  labels:
    app: dapr-dashboard
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .tlsSecret }}
  tls:
    - hosts: [{{ $.Values.ingress.host }}]
      secretName: {{ . }}
  {{- end }}
  rules:
    - host: {{ .host }}
      http:
        paths:
          - path: {{ .path }}
            pathType: Prefix
            backend:
              service:
                name: dapr-dashboard
                port:
                  name: https
{{- end }}
{{- end }}
