{{- /* Renders one of the scheduler's two Services. Takes a dict with root, name, port (the API
port) and headless. */}}
{{- define "scheduler.service" -}}
{{- $ports := .root.Values.ports -}}
{{- $usesEtcd := not .root.Values.postgres.secretName -}}
{{- /* checks.yaml reads these annotations. They outlast the StatefulSet, which a move deletes. */}}
{{- $annotations := deepCopy .root.Values.service.annotations -}}
{{- if not $usesEtcd }}{{ $_ := set $annotations "trilby.dev/job-store" "postgresql" }}{{ end -}}
{{- if .root.Values.paused }}{{ $_ := set $annotations "trilby.dev/paused" "true" }}{{ end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  namespace: {{ .root.Release.Namespace }}
  labels:
    app: dapr-scheduler-server
    {{- include "trilby.labels" .root | nindent 4 }}
  {{- with include "trilby.annotations" (list .root $annotations) | trim }}
  annotations:
    {{- . | nindent 4 }}
  {{- end }}
spec:
  {{- if .headless }}
  clusterIP: None
  {{- else }}
  type: ClusterIP
  {{- end }}
  # etcd members must find each other before they are ready. Also, a replica that has no space for
  # new jobs must stay reachable to deliver the existing ones. With PostgreSQL, sidecars must be able
  # to start while the database is down.
  publishNotReadyAddresses: true
  {{- include "trilby.includeIndented" (list "trilby.ipFamilies" .root 2) }}
  selector:
    app: dapr-scheduler-server
  ports:
    - name: api
      port: {{ .port }}
      targetPort: 50006
      protocol: {{ $ports.protocol }}
      appProtocol: tls
    {{- if $usesEtcd }}
    - name: etcd-client
      port: {{ $ports.etcdGRPCClientPort }}
      targetPort: {{ $ports.etcdGRPCClientPort }}
      protocol: {{ $ports.protocol }}
      appProtocol: tcp
    - name: etcd-peer
      port: {{ $ports.etcdGRPCPeerPort }}
      targetPort: {{ $ports.etcdGRPCPeerPort }}
      protocol: {{ $ports.protocol }}
      appProtocol: tls
    {{- end }}
    {{- if .root.Values.backlog.enabled }}
    - name: backlog
      port: 50008
      targetPort: 50008
      protocol: TCP
      appProtocol: http
    {{- end }}
    {{- include "trilby.includeIndented" (list "trilby.metricsServicePort" .root 4) }}
{{- end }}
