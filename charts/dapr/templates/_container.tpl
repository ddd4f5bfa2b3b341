{{- /* Renders the container fields that all services share. Takes a dict with root and healthz (the
health port). Liveness uses /livez and readiness uses /healthz, because a restart helps an
unresponsive service but not one that is waiting for another service. */}}
{{- define "trilby.container" -}}
{{- $values := .root.Values -}}
imagePullPolicy: {{ $values.global.imagePullPolicy }}
{{- /* Lets `kubectl describe` show why a service exited. */}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- include "trilby.securityContext" $values | nindent 2 }}
livenessProbe:
  {{- /* The timeout is long, because restarting a CPU-starved process does not help and can break
  quorum. The grace period is short, because a hung process does not drain and holds its sidecar
  connections until it is killed. */}}
  {{- include "trilby.probe" (dict "probe" (merge (dict) ($values.livenessProbe | default dict) (dict "timeoutSeconds" 10 "terminationGracePeriodSeconds" 2)) "port" .healthz "path" "/livez") | nindent 2 }}
readinessProbe:
  {{- include "trilby.probe" (dict "probe" $values.readinessProbe "port" .healthz "path" "/healthz") | nindent 2 }}
{{- with $values.resources }}
resources:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* Renders a container security context that meets the restricted Pod Security Standard. The
scheduler's settings are nested under securityContext, as in Dapr's chart. */}}
{{- define "trilby.securityContext" -}}
{{- $values := .securityContext | default . -}}
allowPrivilegeEscalation: false
capabilities:
  drop: [ALL]
readOnlyRootFilesystem: true
runAsNonRoot: {{ $values.runAsNonRoot }}
{{- if .global.runAsUser }}
runAsUser: {{ .global.runAsUser | int64 }}
{{- end }}
{{- if .global.runAsGroup }}
runAsGroup: {{ .global.runAsGroup | int64 }}
{{- end }}
{{- with .global.seccompProfile }}
seccompProfile:
  type: {{ . }}
{{- end }}
{{- end }}

{{- define "trilby.probe" -}}
httpGet:
  path: {{ .path }}
  port: {{ .port }}
{{- with pick .probe "initialDelaySeconds" "periodSeconds" "timeoutSeconds" "failureThreshold" "successThreshold" "terminationGracePeriodSeconds" }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "trilby.logArgs" -}}
- --log-level
- {{ .Values.logLevel | quote }}
{{- if .Values.global.logAsJson }}
- --log-as-json
{{- end }}
{{- end }}

{{- define "trilby.metricsArgs" -}}
{{- if .Values.global.prometheus.enabled -}}
- --enable-metrics
- --metrics-port
- {{ .Values.global.prometheus.port | quote }}
{{- else -}}
- --enable-metrics=false
{{- end }}
{{- end }}

{{- /* Delays shutdown until all nodes have stopped routing new connections to the pod. */}}
{{- define "trilby.shutdownArgs" -}}
- --shutdown-delay-duration=3s
{{- end }}

{{- define "trilby.metricsPort" -}}
{{- if .Values.global.prometheus.enabled }}
- name: metrics
  containerPort: {{ .Values.global.prometheus.port }}
  protocol: TCP
{{- end }}
{{- end }}

{{- /* Renders a container's environment. Takes a dict with root and env (a map of names to values).
Each name may appear only once, so extraEnvVars overrides env. */}}
{{- define "trilby.env" -}}
{{- $all := deepCopy .env }}
{{- range $key, $value := omit .root.Values.extraEnvVars "NAMESPACE" }}{{ $_ := set $all $key $value }}{{ end -}}
- name: NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
{{- range $key, $value := $all }}
- name: {{ $key }}
  value: {{ $value | toString | quote }}
{{- end }}
{{- end }}

{{- /* Renders the environment variables that let a service publish Events about its own pod. */}}
{{- define "trilby.podIdentityEnv" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_UID
  valueFrom:
    fieldRef:
      fieldPath: metadata.uid
{{- end }}

{{- /* Mounts the trust anchors and the token that a service uses to authenticate to sentry. */}}
{{- define "trilby.identityMounts" -}}
- name: dapr-trust-bundle
  mountPath: /var/run/secrets/dapr.io/tls
  readOnly: true
{{- if .Values.global.mtls.mountSentryVolume }}
- name: dapr-identity-token
  mountPath: /var/run/secrets/dapr.io/sentrytoken
  readOnly: true
{{- end }}
{{- end }}

{{- define "trilby.identityVolumes" -}}
- name: dapr-trust-bundle
  configMap:
    name: dapr-trust-bundle
{{- if .Values.global.mtls.mountSentryVolume }}
- name: dapr-identity-token
  projected:
    sources:
    - serviceAccountToken:
        path: token
        expirationSeconds: 600
        audience: {{ include "trilby.sentryID" . | quote }}
{{- end }}
{{- end }}

{{- /* Renders one service's list from a map keyed by service, such as global.extraVolumes. Takes
(list map service). Renders nothing if the service has no entry. */}}
{{- define "trilby.serviceEntries" -}}
{{- with get (index . 0) (index . 1) }}{{ toYaml . }}{{ end }}
{{- end }}
