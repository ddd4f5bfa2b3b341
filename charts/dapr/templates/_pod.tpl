{{- /* Renders the replicas field of a Deployment. As in Dapr's chart, a count that is null or empty
leaves the field to an autoscaler. In HA mode, the count must be empty, because Helm does not pass a
null under `global` on to subcharts. */}}
{{- define "trilby.replicas" -}}
{{- $count := ternary .Values.global.ha.replicaCount .Values.replicaCount .Values.global.ha.enabled }}
{{- if not (or (kindIs "invalid" $count) (eq (toString $count) "")) -}}
replicas: {{ int64 $count }}
{{- end }}
{{- end }}

{{- /* Renders the labels and annotations of a pod. Takes a dict with root, app, service,
annotations and, optionally, labels. Users cannot override the dapr.io/control-plane annotation,
because sentry derives the service's SPIFFE ID from it. Users can override the labels and the
annotation that exclude the pod from a service mesh. */}}
{{- define "trilby.podMetadata" -}}
{{- $annotations := merge (dict "dapr.io/control-plane" .service) .annotations }}
{{- $labels := merge (dict) (.labels | default dict) .root.Values.global.labels }}
{{- if .root.Values.global.serviceMesh.excludeControlPlane }}
{{- $labels = merge $labels (dict "sidecar.istio.io/inject" "false" "istio.io/dataplane-mode" "none") }}
{{- $annotations = merge $annotations (dict "linkerd.io/inject" "disabled") }}
{{- end -}}
labels:
  app: {{ .app }}
  {{- include "trilby.labels" .root | nindent 2 }}
  {{- include "trilby.includeIndented" (list "trilby.stringMap" $labels 2) }}
annotations:
  {{- include "trilby.includeIndented" (list "trilby.annotations" (list .root $annotations) 2) }}
{{- end }}

{{- /* Renders the scheduling fields and image pull secrets of a pod. Takes a dict with root, app
and spread (true to add pod anti-affinity). */}}
{{- define "trilby.podScheduling" -}}
{{- $values := .root.Values }}
{{- $global := $values.global }}
{{- with include "trilby.pullSecrets" $global | trim }}
imagePullSecrets:
  {{- . | nindent 2 }}
{{- end }}
{{- with $values.priorityClassName | default $global.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with merge (dict) $values.nodeSelector $global.nodeSelector }}
nodeSelector:
  {{- include "trilby.includeIndented" (list "trilby.stringMap" . 2) }}
{{- end }}
{{- with concat $global.tolerations $values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.topologySpreadConstraints }}
topologySpreadConstraints:
  {{- toYaml . | nindent 2 }}
{{- end }}
affinity:
  {{- if $values.affinity }}
  {{- toYaml $values.affinity | nindent 2 }}
  {{- else }}
  {{- include "trilby.affinity" . | nindent 2 }}
  {{- end }}
{{- end }}

{{- define "trilby.pullSecrets" -}}
{{- $secrets := .imagePullSecrets }}
{{- if kindIs "string" $secrets }}{{ $secrets = compact (list $secrets) }}{{ end }}
{{- range $secrets }}
- name: {{ if kindIs "string" . }}{{ . }}{{ else }}{{ .name }}{{ end }}
{{- end }}
{{- end }}

{{- define "trilby.affinity" -}}
{{- $global := .root.Values.global -}}
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms:
    - matchExpressions:
      - key: kubernetes.io/os
        operator: In
        values: [{{ $global.daprControlPlaneOs | quote }}]
      {{- with $global.daprControlPlaneArch }}
      - key: kubernetes.io/arch
        operator: In
        values: [{{ . | quote }}]
      {{- end }}
{{- if .spread }}
podAntiAffinity:
  {{ $global.ha.podAntiAffinityPolicy }}:
  {{- if hasPrefix "required" $global.ha.podAntiAffinityPolicy }}
  - {{- include "trilby.antiAffinityTerm" (list .app $global.ha.topologyKey) | nindent 4 }}
  {{- else }}
  {{- /* Zones alone do not spread the replicas in a cluster with one zone, or with none. */}}
  {{- range list $global.ha.topologyKey "kubernetes.io/hostname" | uniq }}
  - weight: 100
    podAffinityTerm:
      {{- include "trilby.antiAffinityTerm" (list $.app .) | nindent 6 }}
  {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* Takes a list with the app label and the topology key. */}}
{{- define "trilby.antiAffinityTerm" -}}
topologyKey: {{ last . }}
labelSelector:
  matchExpressions:
  - key: app
    operator: In
    values: [{{ first . }}]
{{- end }}

{{- /* Renders a PodDisruptionBudget if HA mode is enabled or `always` is true. Takes a dict with
root, name, app, always and holdsOnlyCopy. The selector has no version label, so that it covers both
old and new pods during a rolling update.

Unready pods can always be evicted, so that a broken service does not block node drains. The
exception is holdsOnlyCopy, for pods whose eviction deletes data. */}}
{{- define "trilby.disruptionBudget" -}}
{{- $ha := .root.Values.global.ha }}
{{- if or .always $ha.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}
  namespace: {{ .root.Release.Namespace }}
  labels:
    app: {{ .app }}
    {{- include "trilby.labels" .root | nindent 4 }}
spec:
  {{- if $ha.disruption.minimumAvailable }}
  minAvailable: {{ $ha.disruption.minimumAvailable }}
  {{- else }}
  maxUnavailable: {{ $ha.disruption.maximumUnavailable }}
  {{- end }}
  {{- if not .holdsOnlyCopy }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      app: {{ .app }}
{{- end }}
{{- end }}
