{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.resourceValidation.enabled (not .Values.global.rbac.namespaced) (not .Values.global.revision) }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: dapr-resource-validation
  labels:
    app: dapr-operator
    {{- include "trilby.labels" . | nindent 4 }}
webhooks:
  - name: resources.dapr.io
    # The operator sets caBundle at run time. Helm preserves fields that were never in a manifest.
    clientConfig:
      service:
        name: dapr-webhook
        namespace: {{ .Release.Namespace }}
        path: /validate
    rules:
      - apiGroups: [dapr.io]
        apiVersions: [v1alpha1, v2alpha1]
        resources: [components, configurations, httpendpoints, mcpservers, resiliencies, subscriptions, workflowaccesspolicies]
        operations: [CREATE, UPDATE]
    matchPolicy: Exact
    failurePolicy: Ignore
    timeoutSeconds: 2
    sideEffects: None
    admissionReviewVersions: [v1]
{{- end }}
