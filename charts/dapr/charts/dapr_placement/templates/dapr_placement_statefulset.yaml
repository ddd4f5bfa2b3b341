{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.global.actors.enabled (eq .Values.global.actors.serviceName "placement") }}
{{- $replicas := include "placement.replicas" . | int }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dapr-placement-server
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-placement-server
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  serviceName: dapr-placement-server
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: dapr-placement-server
  {{- /* Placement needs no volumes, but Dapr's chart requests them in HA mode. */}}
  {{- with include "trilby.existingClaimTemplates" (list . "dapr-placement-server") }}
  volumeClaimTemplates: {{ . }}
  {{- end }}
  template:
    metadata:
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-placement-server" "service" "placement" "annotations" .Values.statefulsetAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: dapr-placement
      {{- if not (kindIs "invalid" .Values.fsGroup) }}
      securityContext:
        fsGroup: {{ .Values.fsGroup | int64 }}
      {{- end }}
      {{- include "trilby.includeIndented" (list "trilby.podScheduling" (dict "root" . "app" "dapr-placement-server" "spread" (gt $replicas 1)) 6) }}
      {{- with include "trilby.serviceEntries" (list .Values.global.initContainers "placement") }}
      initContainers:
        {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: dapr-placement-server
          image: {{ include "trilby.image" (list . .Values.image.name) | quote }}
          command: ["/placement"]
          args:
            - --id=$(PLACEMENT_ID)
            {{- if gt $replicas 1 }}
            - --initial-cluster={{ include "placement.peers" . }}
            {{- else }}
            {{- /* A pod that `kubectl scale` or an autoscaler adds is not in this list, so it exits
            instead of becoming a second leader. */}}
            - --initial-cluster=dapr-placement-server-0=127.0.0.1:8201
            {{- end }}
            {{- include "trilby.logArgs" . | nindent 12 }}
            {{- if .Values.metadataEnabled }}
            - --metadata-enabled
            {{- end }}
            {{- if .Values.metadataTokenSecret }}
            - --metadata-token-file=/var/run/secrets/dapr.io/metadata/token
            {{- end }}
            - --replicationFactor={{ .Values.replicationFactor }}
            - --max-api-level={{ .Values.maxActorApiLevel }}
            - --min-api-level={{ .Values.minActorApiLevel }}
            - --keepalive-time={{ .Values.keepAliveTime }}
            - --keepalive-timeout={{ .Values.keepAliveTimeout }}
            - --disseminate-timeout={{ .Values.disseminateTimeout }}
            - --disseminate-coalesce-window={{ .Values.disseminateCoalesceWindow }}
            {{- with .Values.global.actors.unreachableHostTimeout }}
            - --unreachable-host-timeout={{ . }}
            {{- end }}
            {{- /* Delay shutdown until the pod is marked not ready and all nodes have seen that. */}}
            {{- with .Values.readinessProbe }}
            - --shutdown-delay-duration={{ add 3 (mul (.periodSeconds | default 10) (.failureThreshold | default 3)) | min 15 }}s
            {{- end }}
            {{- include "trilby.metricsArgs" . | nindent 12 }}
            {{- if ne (int64 .Values.ports.apiPort) 50005 }}
            - --port={{ .Values.ports.apiPort }}
            {{- end }}
            - --tls-enabled
            - --trust-domain={{ .Values.global.mtls.controlPlaneTrustDomain }}
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --sentry-address={{ include "trilby.sentryAddress" . }}
            - --mode=kubernetes
            - --follow-pods
            {{- if .Values.global.rbac.namespaced }}
            - --watch-namespace={{ .Release.Namespace }}
            {{- end }}
          env:
            - name: PLACEMENT_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- include "trilby.podIdentityEnv" . | nindent 12 }}
            {{- include "trilby.env" (dict "root" . "env" dict) | nindent 12 }}
          ports:
            - name: api
              containerPort: {{ .Values.ports.apiPort }}
              protocol: {{ .Values.ports.protocol }}
            - name: raft-node
              containerPort: {{ .Values.ports.raftRPCPort }}
              protocol: {{ .Values.ports.protocol }}
            {{- include "trilby.includeIndented" (list "trilby.metricsPort" . 12) }}
          {{- include "trilby.container" (dict "root" . "healthz" 8080) | nindent 10 }}
          volumeMounts:
            {{- include "trilby.identityMounts" . | nindent 12 }}
            {{- if .Values.metadataTokenSecret }}
            - name: metadata-token
              mountPath: /var/run/secrets/dapr.io/metadata
              readOnly: true
            {{- end }}
            {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumeMounts "placement") }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraContainers "placement") }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "trilby.identityVolumes" . | nindent 8 }}
        {{- with .Values.metadataTokenSecret }}
        - name: metadata-token
          secret:
            secretName: {{ . }}
        {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumes "placement") }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
