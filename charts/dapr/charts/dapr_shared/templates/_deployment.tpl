{{- /* Renders the Deployment of the shared instances controller. Takes a dict with root and env.
The parent chart includes this template, because env contains the injector's daprd settings, which
this subchart cannot read. Changing those settings changes the pod template and triggers a
rollout. */}}
{{- define "shared.deployment" -}}
{{- $env := .env }}
{{- with .root -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-shared-instances
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-shared-instances
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  {{- include "trilby.includeIndented" (list "trilby.replicas" . 2) }}
  selector:
    matchLabels:
      app: dapr-shared-instances
  template:
    metadata:
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-shared-instances" "service" "shared-instances" "annotations" .Values.deploymentAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: dapr-shared-instances
      {{- include "trilby.includeIndented" (list "trilby.podScheduling" (dict "root" . "app" "dapr-shared-instances" "spread" .Values.global.ha.enabled) 6) }}
      {{- with include "trilby.serviceEntries" (list .Values.global.initContainers "sharedInstances") }}
      initContainers:
        {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: dapr-shared-instances
          image: {{ include "trilby.image" (list . .Values.image.name) | quote }}
          command: ["/shared-instances"]
          args:
            {{- include "trilby.logArgs" . | nindent 12 }}
            {{- include "trilby.metricsArgs" . | nindent 12 }}
            - --scheduler-enabled={{ .Values.global.scheduler.enabled }}
            {{- if .Values.global.rbac.namespaced }}
            - --watch-namespace
            - {{ .Release.Namespace | quote }}
            {{- end }}
          env:
            {{- include "trilby.env" (dict "root" . "env" $env) | nindent 12 }}
          {{- with include "trilby.metricsPort" . | trim }}
          ports:
            {{- . | nindent 12 }}
          {{- end }}
          {{- include "trilby.container" (dict "root" . "healthz" 8080) | nindent 10 }}
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumeMounts "sharedInstances") }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraContainers "sharedInstances") }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
        {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumes "sharedInstances") }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
{{- end }}
