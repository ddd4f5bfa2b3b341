{{- include "trilby.normalizeValues" . -}}
{{- if .Values.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-sidecar-injector
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-sidecar-injector
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  {{- include "trilby.includeIndented" (list "trilby.replicas" . 2) }}
  selector:
    matchLabels:
      app: dapr-sidecar-injector
  template:
    metadata:
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-sidecar-injector" "service" "injector" "annotations" .Values.deploymentAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: dapr-injector
      {{- if .Values.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      {{- include "trilby.includeIndented" (list "trilby.podScheduling" (dict "root" . "app" "dapr-sidecar-injector" "spread" .Values.global.ha.enabled) 6) }}
      {{- with include "trilby.serviceEntries" (list .Values.global.initContainers "injector") }}
      initContainers:
        {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: dapr-sidecar-injector
          image: {{ include "trilby.image" (list . .Values.injectorImage.name) | quote }}
          command: ["/injector"]
          args:
            {{- include "trilby.logArgs" . | nindent 12 }}
            {{- include "trilby.metricsArgs" . | nindent 12 }}
            {{- include "trilby.shutdownArgs" . | nindent 12 }}
            - --healthz-port
            - {{ .Values.healthzPort | quote }}
            - --scheduler-enabled={{ .Values.global.scheduler.enabled }}
            {{- if .Values.global.rbac.namespaced }}
            - --watch-namespace={{ .Release.Namespace }}
            {{- end }}
            {{- if .Values.global.revision }}
            - --webhook-name={{ include "trilby.clusterScopedName" (list . "dapr-sidecar-injector") }}
            {{- end }}
          env:
            {{- include "trilby.env" (dict "root" . "env" (include "injector.env" . | fromYaml)) | nindent 12 }}
          ports:
            - name: https
              containerPort: 4000
              protocol: TCP
            {{- include "trilby.includeIndented" (list "trilby.metricsPort" . 12) }}
          {{- include "trilby.container" (dict "root" . "healthz" .Values.healthzPort) | nindent 10 }}
          volumeMounts:
            {{- include "trilby.identityMounts" . | nindent 12 }}
            {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumeMounts "injector") }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraContainers "injector") }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "trilby.identityVolumes" . | nindent 8 }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumes "injector") }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
