{{- /* Renders one of the scheduler's two Services. Takes a dict with root, name, port (the API
port) and headless. */}}
{{- define "scheduler.service" -}}
{{- $ports := .root.Values.ports -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  namespace: {{ .root.Release.Namespace }}
  labels:
    app: dapr-scheduler-server
    {{- include "trilby.labels" .root | nindent 4 }}
  {{- with include "trilby.annotations" (list .root .root.Values.service.annotations) | trim }}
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
  # new jobs must stay reachable to deliver the existing ones.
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
    {{- if .root.Values.backlog.enabled }}
    - name: backlog
      port: 50008
      targetPort: 50008
      protocol: TCP
      appProtocol: http
    {{- end }}
    {{- include "trilby.includeIndented" (list "trilby.metricsServicePort" .root 4) }}
{{- end }}
