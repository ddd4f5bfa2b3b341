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
      # The operator warns about a workload with a misspelled annotation or an unusable mode.
      {{- range list "/v1/replicationcontrollers" "apps/v1/deployments, statefulsets, daemonsets, replicasets" "batch/v1/jobs, cronjobs" "argoproj.io/v1alpha1/rollouts" "serving.knative.dev/v1/services" }}
      {{- $parts := splitList "/" . }}
      - apiGroups: [{{ index $parts 0 | quote }}]
        apiVersions: [{{ index $parts 1 }}]
        resources: [{{ index $parts 2 }}]
        operations: [CREATE, UPDATE]
      {{- end }}
    matchConditions:
      - name: dapr-resource-or-trilby-annotation
        expression: >-
          request.resource.group == 'dapr.io'
          || !request.userInfo.username.startsWith('system:serviceaccount:kube-system:')
          && (request.resource.resource == 'cronjobs' ? object.?spec.?jobTemplate.orValue({}) : object)
          .?spec.?template.?metadata.?annotations.orValue({}).exists(name,
          name.matches('(?i)^(t[a-z]{4,6}[.]dev/|trilby[.]|dapr[.]io/(mode|relay))'))
    matchPolicy: Exact
    failurePolicy: Ignore
    timeoutSeconds: 2
    sideEffects: None
    admissionReviewVersions: [v1]
{{- end }}
