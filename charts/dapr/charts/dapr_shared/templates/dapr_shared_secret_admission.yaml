{{- include "trilby.normalizeValues" . -}}
{{- /* The controller keeps the tokens in a Secret that has its label or its owner reference, so that a
restored namespace works again. A user who creates such a Secret knows these tokens, so this policy
requires permission to read it. ValidatingAdmissionPolicy requires Kubernetes 1.30. */}}
{{- if and (include "trilby.runsSharedInstances" .) (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
{{ include "shared.policyHead" (list . "dapr-token-secrets") }}
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        # The response to an update contains the Secret, so a user who may update it can read it.
        operations: [CREATE]
  matchConditions:
    - name: holds-tokens
      expression: >-
        has(object.metadata.labels)
        && ('trilby.dev/instance' in object.metadata.labels || 'trilby.dev/api-key-of' in object.metadata.labels)
        || has(object.metadata.ownerReferences)
        && object.metadata.ownerReferences.exists(owner, owner.apiVersion.startsWith('trilby.dev/'))
  validations:
    - expression: authorizer.group('').resource('secrets').namespace(request.namespace).name(object.metadata.name).check('get').allowed()
      message: Trilby would accept the tokens in this Secret, so creating it requires permission to read it; remove its trilby.dev labels and owner references, or request that permission
      reason: Forbidden
---
{{ include "shared.policyBinding" (list . "dapr-token-secrets") }}
{{- end }}
