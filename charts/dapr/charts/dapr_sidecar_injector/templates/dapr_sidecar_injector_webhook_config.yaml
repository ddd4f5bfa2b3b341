{{- include "trilby.normalizeValues" . -}}
{{- if .Values.enabled }}
{{- $namespaces := deepCopy .Values.namespaceSelector }}
{{- $expressions := $namespaces.matchExpressions | default list }}
{{- if .Values.global.rbac.namespaced }}
{{- /* With namespaced RBAC, the injector serves only the release namespace. */}}
{{- $expressions = append $expressions (dict "key" "kubernetes.io/metadata.name" "operator" "In" "values" (list .Release.Namespace)) }}
{{- end }}
{{- /* The revision label assigns each namespace to exactly one control plane. */}}
{{- $revisionMatch := dict "key" "trilby.dev/revision" "operator" "DoesNotExist" }}
{{- with .Values.global.revision }}
{{- $revisionMatch = dict "key" "trilby.dev/revision" "operator" "In" "values" (list .) }}
{{- end }}
{{- $_ := set $namespaces "matchExpressions" (append $expressions $revisionMatch) }}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ include "trilby.clusterScopedName" (list . "dapr-sidecar-injector") }}
  labels:
    app: dapr-sidecar-injector
    {{- include "trilby.labels" . | nindent 4 }}
webhooks:
  - name: sidecar-injector.dapr.io
    # The injector sets caBundle at run time. Helm preserves fields that were never in a manifest.
    clientConfig:
      service:
        name: dapr-sidecar-injector
        namespace: {{ .Release.Namespace }}
        path: /mutate
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods]
        operations: [CREATE]
      {{- if .Values.global.sharedInstances.enabled }}
      # The injector annotates the Functions that select a mode, so that OpenFunction does not run
      # its own Dapr proxy for them.
      - apiGroups: [core.openfunction.io]
        apiVersions: [v1beta2]
        resources: [functions]
        operations: [CREATE, UPDATE]
      {{- end }}
    {{- /* Without this condition, failurePolicy Fail would block every pod while the injector is
    unavailable, including the injector's own pods. */}}
    matchConditions:
      - name: asks-for-dapr
        expression: >-
          request.resource.group == 'core.openfunction.io'
          ? 'trilby.dev/mode' in object.?spec.?serving.?annotations.orValue({})
          : has(object.metadata.annotations)
          && (('dapr.io/enabled' in object.metadata.annotations
          && object.metadata.annotations['dapr.io/enabled'].lowerAscii() != 'false')
          || 'trilby.dev/mode' in object.metadata.annotations
          || 'openfunction.io/enable-dapr' in object.metadata.annotations
          || 'openfunction.io/dapr-service-mode' in object.metadata.annotations)
    namespaceSelector:
      {{- toYaml $namespaces | nindent 6 }}
    {{- with .Values.objectSelector }}
    objectSelector:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    failurePolicy: {{ .Values.webhookFailurePolicy }}
    reinvocationPolicy: IfNeeded
    sideEffects: None
    admissionReviewVersions: [v1, v1beta1]
{{- end }}
