{{- /* Each template of this chart takes a dict with root and image. The image is empty if the
controller only restarts workloads for their trust anchors. */}}

{{- define "rollouts.deployment" -}}
{{- $image := .image }}
{{- with .root }}
{{- $rollouts := .Values.global.sidecarRollouts -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-sidecar-rollouts
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-sidecar-rollouts
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  # Apps do not depend on the controller, and only the leader becomes ready.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: dapr-sidecar-rollouts
  template:
    metadata:
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-sidecar-rollouts" "service" "rollouts" "annotations" .Values.deploymentAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: dapr-sidecar-rollouts
      {{- include "trilby.includeIndented" (list "trilby.podScheduling" (dict "root" . "app" "dapr-sidecar-rollouts" "spread" false) 6) }}
      containers:
        - name: dapr-sidecar-rollouts
          image: {{ include "trilby.image" (list . .Values.image.name) | quote }}
          command: ["/rollouts"]
          args:
            {{- include "trilby.logArgs" . | nindent 12 }}
            {{- include "trilby.metricsArgs" . | nindent 12 }}
            {{- if $image }}
            - {{ print "--image=" $image | quote }}
            {{- with $rollouts.previousImage }}
            - {{ print "--previous-image=" . | quote }}
            {{- end }}
            {{- end }}
            - {{ print "--default-window=" (ternary $rollouts.window "never" $rollouts.enabled) | quote }}
            {{- with $rollouts.maxConcurrentRestarts }}
            - --max-concurrent-restarts={{ . | int64 }}
            {{- end }}
            - --soak-time={{ $rollouts.soakTime }}
            - --progress-deadline={{ $rollouts.progressDeadline }}
            {{- with .Values.global.revision }}
            - --revision={{ . }}
            {{- end }}
          env:
            {{- include "trilby.env" (dict "root" . "env" dict) | nindent 12 }}
          {{- with include "trilby.metricsPort" . | trim }}
          ports:
            {{- . | nindent 12 }}
          {{- end }}
          {{- include "trilby.container" (dict "root" . "healthz" 8080) | nindent 10 }}
{{- end }}
{{- end }}

{{- /* The controller creates the ConfigMap dapr-sidecar-images, because a sync that replaces the
chart's objects would erase its data. This ConfigMap is its owner, so that Kubernetes deletes the
images when rollouts are disabled. */}}
{{- define "rollouts.images" -}}
{{- if .image -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-sidecar-rollouts
  namespace: {{ .root.Release.Namespace }}
  labels:
    app: dapr-sidecar-rollouts
    {{- include "trilby.labels" .root | nindent 4 }}
{{- end }}
{{- end }}
