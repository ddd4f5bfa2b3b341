{{- include "trilby.normalizeValues" . -}}
{{- $files := .Values.global.issuerFilenames }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-sentry
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-sentry
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  {{- include "trilby.includeIndented" (list "trilby.replicas" . 2) }}
  selector:
    matchLabels:
      app: dapr-sentry
  template:
    metadata:
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-sentry" "service" "sentry" "annotations" .Values.deploymentAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: dapr-sentry
      {{- include "trilby.includeIndented" (list "trilby.podScheduling" (dict "root" . "app" "dapr-sentry" "spread" .Values.global.ha.enabled) 6) }}
      {{- with include "trilby.serviceEntries" (list .Values.global.initContainers "sentry") }}
      initContainers:
        {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: dapr-sentry
          image: {{ include "trilby.image" (list . .Values.image.name) | quote }}
          command: ["/sentry"]
          args:
            - --mode
            - {{ .Values.mode | quote }}
            {{- include "trilby.logArgs" . | nindent 12 }}
            {{- include "trilby.metricsArgs" . | nindent 12 }}
            {{- include "trilby.shutdownArgs" . | nindent 12 }}
            {{- if ne (int64 .Values.ports.targetPort) 50001 }}
            - --port
            - {{ .Values.ports.targetPort | quote }}
            {{- end }}
            - --trust-domain
            - {{ .Values.global.mtls.controlPlaneTrustDomain | quote }}
            {{- if .Values.global.rbac.namespaced }}
            - --watch-namespace
            - {{ .Release.Namespace | quote }}
            {{- end }}
            {{- with $files.ca }}
            - --issuer-ca-filename
            - {{ . | quote }}
            {{- end }}
            {{- with $files.cert }}
            - --issuer-certificate-filename
            - {{ . | quote }}
            {{- end }}
            {{- with $files.key }}
            - --issuer-key-filename
            - {{ . | quote }}
            {{- end }}
            {{- include "trilby.includeIndented" (list "sentry.rotationArgs" .Values.rotation 12) }}
            {{- if .Values.tls.root.certPEM }}
            - --supplied-ca
            {{- end }}
            {{- include "trilby.includeIndented" (list "sentry.jwtArgs" .Values.jwt 12) }}
            {{- include "trilby.includeIndented" (list "sentry.oidcArgs" .Values.oidc 12) }}
            {{- range .Values.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            {{- include "trilby.env" (dict "root" . "env" dict) | nindent 12 }}
          ports:
            - containerPort: {{ .Values.ports.targetPort }}
              protocol: {{ .Values.ports.protocol }}
            {{- include "trilby.includeIndented" (list "trilby.metricsPort" . 12) }}
            {{- if .Values.oidc.enabled }}
            - name: oidc
              containerPort: 9080
              protocol: TCP
            {{- end }}
          {{- include "trilby.container" (dict "root" . "healthz" 8080) | nindent 10 }}
          volumeMounts:
            - name: credentials
              mountPath: /var/run/secrets/dapr.io/credentials
              readOnly: true
            {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumeMounts "sentry") }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraContainers "sentry") }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        {{- /* The Secret is optional, so that sentry can start and report that it is missing. */}}
        - name: credentials
          secret:
            secretName: dapr-trust-bundle
            {{- /* Only the standalone mode reads these files, which belong to root. 288 is 0440. */}}
            {{- if ne .Values.mode "standalone" }}
            defaultMode: 288
            {{- end }}
            optional: true
        {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumes "sentry") }}
        {{- . | nindent 8 }}
        {{- end }}
