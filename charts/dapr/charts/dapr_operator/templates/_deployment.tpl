{{- /* Renders the operator's Deployment. Takes a dict with root and sidecarDefaults. The parent chart
includes this template, because the sidecar defaults belong to the injector's chart. */}}
{{- define "operator.deployment" -}}
{{- $sidecarDefaults := .sidecarDefaults }}
{{- with .root }}
{{- $namespaced := .Values.global.rbac.namespaced }}
{{- /* Only the control plane without a revision runs the cluster-wide controllers. */}}
{{- $hasRevision := not (empty .Values.global.revision) }}
{{- $watchNamespace := .Values.watchNamespace | default (ternary .Release.Namespace "" $namespaced) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-operator
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-operator
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  {{- include "trilby.includeIndented" (list "trilby.replicas" . 2) }}
  selector:
    matchLabels:
      app: dapr-operator
  template:
    metadata:
      {{- include "trilby.podMetadata" (dict "root" . "app" "dapr-operator" "service" "operator" "annotations" .Values.deploymentAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: dapr-operator
      {{- include "trilby.includeIndented" (list "trilby.podScheduling" (dict "root" . "app" "dapr-operator" "spread" .Values.global.ha.enabled) 6) }}
      {{- with include "trilby.serviceEntries" (list .Values.global.initContainers "operator") }}
      initContainers:
        {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: dapr-operator
          image: {{ include "trilby.image" (list . .Values.image.name) | quote }}
          command: ["/operator"]
          args:
            - --watch-interval
            - {{ ternary "0" .Values.watchInterval $hasRevision | quote }}
            - --max-pod-restarts-per-minute
            - {{ .Values.maxPodRestartsPerMinute | quote }}
            {{- include "trilby.logArgs" . | nindent 12 }}
            - --trust-anchors-file
            - /var/run/secrets/dapr.io/tls/ca.crt
            {{- include "trilby.metricsArgs" . | nindent 12 }}
            {{- include "trilby.shutdownArgs" . | nindent 12 }}
            {{- if ne (int64 .Values.ports.targetPort) 6500 }}
            - --port
            - {{ .Values.ports.targetPort | quote }}
            {{- end }}
            {{- with $watchNamespace }}
            - --watch-namespace
            - {{ . | quote }}
            {{- end }}
            {{- if or $hasRevision (not .Values.resourceStatus.enabled) }}
            - --disable-resource-status
            {{- end }}
            {{- if or $namespaced $hasRevision (not .Values.resourceValidation.enabled) }}
            - --disable-resource-validation
            {{- end }}
            {{- /* CRDs are cluster-scoped, so a namespaced or revisioned operator cannot update them. */}}
            {{- if or $namespaced $hasRevision (not .Values.crdUpdates.enabled) }}
            - --disable-crd-updates
            {{- end }}
            {{- if or $hasRevision (not .Values.serviceReconciler.enabled) }}
            - --disable-service-reconciler
            {{- end }}
            {{- if .Values.resourceStatus.strictReadiness }}
            - --strict-readiness
            {{- end }}
            {{- if .Values.canary.enabled }}
            - --enable-canary
            {{- end }}
            {{- if include "trilby.runsSharedInstances" . }}
            - --default-mode
            - {{ .Values.global.sharedInstances.defaultMode | quote }}
            {{- with $sidecarDefaults }}
            - --sidecar-defaults
            - {{ . | quote }}
            {{- end }}
            {{- end }}
            {{- if .Values.global.argoRolloutServiceReconciler.enabled }}
            - --enable-argo-rollout-service-reconciler
            {{- end }}
            {{- if .Values.global.operator.watchdogCanPatchPodLabels }}
            - --watchdog-can-patch-pod-labels
            {{- end }}
          env:
            {{- /* Without access to the CRDs, the operator cannot maintain their conversion webhook. */}}
            {{- include "trilby.env" (dict "root" . "env" (ternary (dict "ENABLE_WEBHOOKS" "false") (dict) (or $namespaced $hasRevision))) | nindent 12 }}
          ports:
            - containerPort: {{ .Values.ports.targetPort }}
              protocol: {{ .Values.ports.protocol }}
            {{- include "trilby.includeIndented" (list "trilby.metricsPort" . 12) }}
          {{- include "trilby.container" (dict "root" . "healthz" 8080) | nindent 10 }}
          volumeMounts:
            {{- include "trilby.identityMounts" . | nindent 12 }}
            - name: dapr-operator-tmp
              mountPath: /tmp
            {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumeMounts "operator") }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "trilby.serviceEntries" (list .Values.global.extraContainers "operator") }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "trilby.identityVolumes" . | nindent 8 }}
        - name: dapr-operator-tmp
          emptyDir:
            medium: Memory
            sizeLimit: 64Mi
        {{- with include "trilby.serviceEntries" (list .Values.global.extraVolumes "operator") }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
{{- end }}
