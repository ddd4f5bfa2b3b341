{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.global.actors.enabled (eq .Values.global.actors.serviceName "placement") }}
apiVersion: v1
kind: Service
metadata:
  name: dapr-placement-server
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-placement-server
    {{- include "trilby.labels" . | nindent 4 }}
  {{- with include "trilby.annotations" (list . .Values.service.annotations) | trim }}
  annotations:
    {{- . | nindent 4 }}
  {{- end }}
spec:
  clusterIP: None
  # Multiple replicas use this Service to find each other before they are ready. A single replica
  # must instead leave DNS before it stops, because sidecars injected by Dapr's injector use this
  # Service and wait 20 s when they connect to a deleted pod.
  publishNotReadyAddresses: {{ gt (include "placement.replicas" . | int) 1 }}
  {{- include "trilby.includeIndented" (list "trilby.ipFamilies" . 2) }}
  selector:
    app: dapr-placement-server
  ports:
    - name: api
      port: {{ .Values.ports.apiPort }}
      targetPort: {{ .Values.ports.apiPort }}
      protocol: {{ .Values.ports.protocol }}
      appProtocol: tls
    - name: raft-node
      port: {{ .Values.ports.raftRPCPort }}
      targetPort: {{ .Values.ports.raftRPCPort }}
      protocol: {{ .Values.ports.protocol }}
      appProtocol: tls
    {{- include "trilby.includeIndented" (list "trilby.metricsServicePort" . 4) }}
---
# Sidecars connect to this Service. A pod's DNS name can resolve to a stale address until DNS caches
# expire, and daprd waits 20 s for a response from such an address. This Service has a stable
# cluster IP, which refuses connections immediately while no pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: dapr-placement
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-placement-server
    {{- include "trilby.labels" . | nindent 4 }}
  annotations:
    # Running sidecars keep using this Service, even after a switch back to Dapr's chart.
    helm.sh/resource-policy: keep
spec:
  {{- include "trilby.includeIndented" (list "trilby.ipFamilies" . 2) }}
  selector:
    app: dapr-placement-server
  ports:
    - name: api
      port: 50005
      targetPort: {{ .Values.ports.apiPort }}
      protocol: {{ .Values.ports.protocol }}
      appProtocol: tls
{{- end }}
