{{- include "trilby.normalizeValues" . -}}
{{- /* A key with spec.allow can do what a pod in its namespace can do, so this policy requires
permission to create pods. */}}
{{- if include "trilby.runsSharedInstances" . }}
{{ include "shared.policyHead" (list . "dapr-api-keys") }}
  matchConstraints:
    resourceRules:
      - apiGroups: [trilby.dev]
        apiVersions: [v1alpha1]
        resources: [apikeys]
        operations: [CREATE, UPDATE]
  matchConditions:
    - name: changes-spec
      expression: request.operation == 'CREATE' || object.spec != oldObject.spec
  validations:
    {{- if not .Values.global.sharedInstances.apiKeys }}
    - expression: "false"
      message: API keys are disabled in this cluster; enable them with the Helm value global.sharedInstances.apiKeys
      reason: Forbidden
    {{- end }}
    - expression: >-
        object.spec.?allow.orValue([]).size() == 0
        || authorizer.group('').resource('pods').namespace(request.namespace).check('create').allowed()
      message: spec.allow lets the key reach what a pod can reach, which requires permission to create pods in this namespace; remove the field or request that permission
      reason: Forbidden
---
{{ include "shared.policyBinding" (list . "dapr-api-keys") }}
{{- end }}
