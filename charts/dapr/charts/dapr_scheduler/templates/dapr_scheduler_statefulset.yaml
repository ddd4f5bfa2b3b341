{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
{{- $usesEtcd := not .Values.postgres.secretName }}
{{- /* The selector is immutable. With this label in it, the API server refuses to switch the store of
a running scheduler, even for a tool that renders the chart without the checks in checks.yaml. */}}
{{- $storeLabel := ternary dict (dict "trilby.dev/job-store" "postgresql") $usesEtcd }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dapr-scheduler-server
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-scheduler-server
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicaCount }}
  serviceName: dapr-scheduler-server
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: dapr-scheduler-server
      {{- include "trilby.includeIndented" (list "trilby.stringMap" $storeLabel 6) }}
  {{- $existingClaims := include "trilby.existingClaimTemplates" (list . "dapr-scheduler-server") }}
  {{- if $existingClaims }}
  volumeClaimTemplates: {{ $existingClaims }}
  {{- else if and $usesEtcd (not .Values.cluster.inMemoryStorage) }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: dapr-scheduler-data-dir
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.cluster.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.cluster.storageSize }}
  {{- end }}
  template:
    metadata:
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-scheduler-server" "service" "scheduler" "annotations" .Values.statefulsetAnnotations "labels" $storeLabel) | nindent 6 }}
    spec:
      serviceAccountName: dapr-scheduler
      {{- if not (kindIs "invalid" .Values.securityContext.fsGroup) }}
      securityContext:
        fsGroup: {{ .Values.securityContext.fsGroup | int64 }}
      {{- end }}
      {{- include "trilby.includeIndented" (list "trilby.podScheduling" (dict "root" . "app" "dapr-scheduler-server" "spread" true) 6) }}
      {{- with include "trilby.serviceEntries" (list .Values.global.initContainers "scheduler") }}
      initContainers:
        {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: dapr-scheduler-server
          image: {{ include "trilby.image" (list . .Values.image.name) | quote }}
          command: ["/scheduler"]
          args:
            - --id
            - $(SCHEDULER_ID)
            {{- if $usesEtcd }}
            {{- include "scheduler.etcdArgs" . | nindent 12 }}
            {{- else }}
            {{- include "scheduler.postgresArgs" .Values.postgres | nindent 12 }}
            {{- end }}
            {{- if .Values.paused }}
            - --paused
            {{- end }}
            {{- include "trilby.logArgs" . | nindent 12 }}
            {{- include "trilby.metricsArgs" . | nindent 12 }}
            {{- include "trilby.shutdownArgs" . | nindent 12 }}
            {{- include "trilby.includeIndented" (list "scheduler.limitArgs" .Values 12) }}
            - --tls-enabled
            - --trust-domain={{ .Values.global.mtls.controlPlaneTrustDomain }}
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --sentry-address={{ include "trilby.sentryAddress" . }}
            - --mode=kubernetes
            - --job-list-port=50007
            {{- if .Values.backlog.enabled }}
            - --backlog-port=50008
            {{- end }}
            {{- /* The port listens on loopback, so only port forwarding reaches it. */}}
            {{- /* A forwarded port already reaches the embedded etcd, but no external store. */}}
            {{- if or (and $usesEtcd .Values.etcdEmbed) .Values.backups.enabled .Values.paused }}
            - --admin-port=50009
            {{- end }}
            {{- if .Values.backups.enabled }}
            - --serve-backups
            {{- end }}
            {{- /* Namespaces are cluster-scoped, so a Role cannot let the scheduler watch them. */}}
            {{- if .Values.global.rbac.namespaced }}
            - --follow-namespaces=false
            {{- end }}
            - --workers={{ .Values.workers | int64 }}
            {{- with .Values.global.actors.unreachableHostTimeout }}
            - --unreachable-host-timeout={{ . }}
            {{- end }}
            {{- with .Values.overrideBroadcastHostPort }}
            - --override-broadcast-host-port={{ . }}
            {{- end }}
          env:
            - name: SCHEDULER_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- include "trilby.includeIndented" (list "scheduler.passwordEnv" .Values 12) }}
            {{- include "trilby.podIdentityEnv" . | nindent 12 }}
            {{- include "trilby.env" (dict "root" . "env" dict) | nindent 12 }}
          ports:
            - containerPort: 50006
              protocol: {{ .Values.ports.protocol }}
            {{- if $usesEtcd }}
            - name: etcd-client
              containerPort: {{ .Values.ports.etcdGRPCClientPort }}
              protocol: {{ .Values.ports.protocol }}
            - name: etcd-peer
              containerPort: {{ .Values.ports.etcdGRPCPeerPort }}
              protocol: {{ .Values.ports.protocol }}
            {{- end }}
            {{- if .Values.backlog.enabled }}
            - name: backlog
              containerPort: 50008
              protocol: TCP
            {{- end }}
            {{- include "trilby.includeIndented" (list "trilby.metricsPort" . 12) }}
          {{- include "trilby.container" (dict "root" . "healthz" 8080) | nindent 10 }}
          volumeMounts:
            {{- include "trilby.identityMounts" . | nindent 12 }}
            {{- if $usesEtcd }}
            - name: dapr-scheduler-data-dir
              mountPath: {{ .Values.cluster.etcdDataDirPath }}/
            - name: dapr-scheduler-writeable-identity
              mountPath: /tmp
            {{- else }}
            - name: postgres
              mountPath: /var/run/secrets/dapr.io/postgres
              readOnly: true
            {{- end }}
            {{- if .Values.etcdClientTLSSecret }}
            - name: etcd-client-tls
              mountPath: /var/run/secrets/dapr.io/etcd
              readOnly: true
            {{- end }}
            {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumeMounts "scheduler") }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraContainers "scheduler") }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "trilby.identityVolumes" . | nindent 8 }}
        {{- if .Values.cluster.inMemoryStorage }}
        - name: dapr-scheduler-data-dir
          emptyDir:
            medium: Memory
            sizeLimit: {{ .Values.cluster.storageSize }}
        {{- end }}
        {{- if $usesEtcd }}
        - name: dapr-scheduler-writeable-identity
          emptyDir: {}
        {{- else }}
        {{- include "scheduler.postgresVolume" .Values.postgres | nindent 8 }}
        {{- end }}
        {{- with .Values.etcdClientTLSSecret }}
        - name: etcd-client-tls
          secret:
            secretName: {{ . }}
        {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumes "scheduler") }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
