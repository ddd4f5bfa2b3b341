{{- include "trilby.normalizeValues" . -}}
{{- if include "scheduler.hasBackups" . }}
{{- $backups := .Values.backups }}
{{- /* The pod runs on the same nodes as the scheduler. The rules that spread the scheduler's
replicas do not apply to it, because they could leave it without a node. */}}
{{- $values := omit .Values "topologySpreadConstraints" }}
{{- $_ := set $values "affinity" (pick .Values.affinity "nodeAffinity") }}
{{- $_ := set $values "resources" $backups.resources }}
{{- $pod := dict "Values" $values }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-scheduler-backups
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-scheduler-backups
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  # Only one pod may write to the volume.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: dapr-scheduler-backups
  template:
    metadata:
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-scheduler-backups" "service" "scheduler-backups" "annotations" dict) | nindent 6 }}
    spec:
      serviceAccountName: dapr-scheduler-backups
      {{- if not (kindIs "invalid" .Values.securityContext.fsGroup) }}
      securityContext:
        fsGroup: {{ .Values.securityContext.fsGroup | int64 }}
      {{- end }}
      {{- include "trilby.includeIndented" (list "trilby.podScheduling" (dict "root" $pod "app" "dapr-scheduler-backups" "spread" false) 6) }}
      {{- with include "trilby.serviceEntries" (list .Values.global.initContainers "schedulerBackups") }}
      initContainers:
        {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: dapr-scheduler-backups
          image: {{ include "trilby.image" (list . .Values.image.name) | quote }}
          command: ["/scheduler", "backups"]
          args:
            - --directory=/backups
            - --interval={{ $backups.interval }}
            - --keep={{ $backups.keep | int64 }}
            - --scheduler-address=dapr-scheduler-server-a.{{ .Release.Namespace }}.svc{{ .Values.global.dnsSuffix }}:443
            - --sentry-address={{ include "trilby.sentryAddress" . }}
            - --trust-domain={{ .Values.global.mtls.controlPlaneTrustDomain }}
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            {{- include "trilby.logArgs" . | nindent 12 }}
            {{- include "trilby.metricsArgs" . | nindent 12 }}
          env:
            {{- include "trilby.podIdentityEnv" . | nindent 12 }}
            {{- include "trilby.env" (dict "root" . "env" dict) | nindent 12 }}
          {{- with include "trilby.metricsPort" . | trim }}
          ports:
            {{- . | nindent 12 }}
          {{- end }}
          {{- include "trilby.container" (dict "root" $pod "healthz" 8080) | nindent 10 }}
          volumeMounts:
            {{- include "trilby.identityMounts" . | nindent 12 }}
            - name: backups
              mountPath: /backups
            {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumeMounts "schedulerBackups") }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraContainers "schedulerBackups") }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "trilby.identityVolumes" . | nindent 8 }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ $backups.existingClaim | default "dapr-scheduler-backups" | quote }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumes "schedulerBackups") }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}

{{- /* Returns "true" if this release takes scheduled backups, and an empty string otherwise. */}}
{{- define "scheduler.hasBackups" -}}
{{- if and .Values.global.scheduler.enabled .Values.backups.enabled }}true{{ end }}
{{- end }}
