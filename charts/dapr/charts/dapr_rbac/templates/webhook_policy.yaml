{{- include "trilby.normalizeValues" . -}}
{{- /* RBAC cannot limit a patch to one field. Without this policy, an attacker with the injector's
token could redirect every new pod to another webhook. With the operator's token, the attacker could
do the same for every Secret. ValidatingAdmissionPolicy requires Kubernetes 1.30. */}}
{{- if and .Values.webhookPolicy.enabled (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
{{- $name := include "trilby.clusterScopedName" (list . "dapr-webhook-configurations") }}
{{- $account := printf "system:serviceaccount:%s" .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: [v1]
        resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
        operations: [UPDATE]
  matchConditions:
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in ['{{ $account }}:dapr-injector', '{{ $account }}:dapr-operator']
  variables:
    - {name: new, expression: "object.webhooks[0]"}
    - {name: old, expression: "oldObject.webhooks[0]"}
  validations:
    - expression: >-
        size(object.webhooks) == 1 && size(oldObject.webhooks) == 1
        {{- range list "name" "clientConfig.?url" "clientConfig.?service" "rules" "namespaceSelector" "objectSelector" "matchConditions" "matchPolicy" "failurePolicy" "reinvocationPolicy" "sideEffects" "timeoutSeconds" "admissionReviewVersions" }}
        && variables.new.?{{ . }} == variables.old.?{{ . }}
        {{- end }}
      message: the Dapr control plane may change only clientConfig.caBundle of its webhook
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
