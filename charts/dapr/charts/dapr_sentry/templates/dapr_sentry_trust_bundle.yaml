{{- include "trilby.normalizeValues" . -}}
{{- /* Helm creates the trust bundle Secret and ConfigMap, and sentry fills and maintains them. Helm
writes to the Secret only if all three PEM values are set.

Keys that were never in a manifest survive upgrades, as long as the manifest has a `data` map. If
`data` were omitted after a release that had it, Helm would remove the whole map, including the
state that sentry stores there. A release without the PEM values removes the keys that an earlier
release set, and sentry then restores them.

Only sentry writes to the ConfigMap, so that it always retains the roots of previous CAs. */}}
{{- $root := .Values.tls.root.certPEM }}
{{- $chain := .Values.tls.issuer.certPEM }}
{{- $key := .Values.tls.issuer.keyPEM }}
{{- $pemCount := compact (list $root $chain $key) | len }}
{{- if and $pemCount (ne $pemCount 3) }}
{{- fail "dapr_sentry.tls.root.certPEM, dapr_sentry.tls.issuer.certPEM and dapr_sentry.tls.issuer.keyPEM must be set together: set all three or none" }}
{{- end -}}
apiVersion: v1
kind: Secret
metadata:
  name: dapr-trust-bundle
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-sentry
    {{- include "trilby.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
{{- if $pemCount }}
data:
  ca.crt: {{ $root | b64enc | quote }}
  issuer.crt: {{ $chain | b64enc | quote }}
  issuer.key: {{ $key | b64enc | quote }}
{{- else }}
data: {}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-trust-bundle
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-sentry
    {{- include "trilby.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data: {}
