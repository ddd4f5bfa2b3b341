{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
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
  {{- if not .Values.cluster.inMemoryStorage }}
  {{- /* volumeClaimTemplates is immutable, so an existing release must keep its storage size. */}}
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
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-scheduler-server" "service" "scheduler" "annotations" .Values.statefulsetAnnotations) | nindent 6 }}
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
            - --etcd-initial-cluster
            - {{ include "scheduler.peers" . | quote }}
            {{- include "scheduler.clientArgs" .Values | nindent 12 }}
            {{- include "trilby.logArgs" . | nindent 12 }}
            {{- include "trilby.metricsArgs" . | nindent 12 }}
            {{- include "trilby.shutdownArgs" . | nindent 12 }}
            - --etcd-client-port
            - "2379"
            - --etcd-data-dir={{ .Values.cluster.etcdDataDirPath }}/{{ .Release.Namespace }}/$(SCHEDULER_ID)
            {{- include "scheduler.etcdArgs" .Values | nindent 12 }}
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
            {{- /* A forwarded port already reaches the embedded etcd, but not an external one. */}}
            {{- if or .Values.etcdEmbed .Values.backups.enabled }}
            - --admin-port=50009
            {{- end }}
            {{- if .Values.backups.enabled }}
            - --serve-backups
            {{- end }}
            - --etcd-stateful-set=dapr-scheduler-server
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
            - name: etcd-client
              containerPort: {{ .Values.ports.etcdGRPCClientPort }}
              protocol: {{ .Values.ports.protocol }}
            - name: etcd-peer
              containerPort: {{ .Values.ports.etcdGRPCPeerPort }}
              protocol: {{ .Values.ports.protocol }}
            {{- if .Values.backlog.enabled }}
            - name: backlog
              containerPort: 50008
              protocol: TCP
            {{- end }}
            {{- include "trilby.includeIndented" (list "trilby.metricsPort" . 12) }}
          {{- include "trilby.container" (dict "root" . "healthz" 8080) | nindent 10 }}
          volumeMounts:
            {{- include "trilby.identityMounts" . | nindent 12 }}
            - name: dapr-scheduler-data-dir
              mountPath: {{ .Values.cluster.etcdDataDirPath }}/
            - name: dapr-scheduler-writeable-identity
              mountPath: /tmp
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
        - name: dapr-scheduler-writeable-identity
          emptyDir: {}
        {{- with .Values.etcdClientTLSSecret }}
        - name: etcd-client-tls
          secret:
            secretName: {{ . }}
        {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumes "scheduler") }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
