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
  # Several replicas find each other by it before any is ready. A single one has to leave DNS before it stops: sidecars of Dapr's injector
  # use this Service, and wait 20 s at the address of a pod that is gone.
  publishNotReadyAddresses: {{ gt (include "placement.replicas" . | int) 1 }}
  {{- include "trilby.put" (list "trilby.ipFamilies" . 2) }}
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
    {{- include "trilby.put" (list "trilby.metricsServicePort" . 4) }}
---
# Where sidecars are sent. Names of pods keep leading to an address that is gone for a moment, or as long as a DNS server remembers it, and daprd
# waits 20 s for an answer from there. The address of this Service stays, and refuses connections at once while there is no pod.
apiVersion: v1
kind: Service
metadata:
  name: dapr-placement
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-placement-server
    {{- include "trilby.labels" . | nindent 4 }}
  annotations:
    # Sidecars know it for as long as they run, also under Dapr's own chart.
    helm.sh/resource-policy: keep
spec:
  {{- include "trilby.put" (list "trilby.ipFamilies" . 2) }}
  selector:
    app: dapr-placement-server
  ports:
    - name: api
      port: 50005
      targetPort: {{ .Values.ports.apiPort }}
      protocol: {{ .Values.ports.protocol }}
      appProtocol: tls
{{- end }}
