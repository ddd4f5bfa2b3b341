{{- include "trilby.normalizeValues" . -}}
{{- /* The controller keeps the tokens in a Secret that has its label or its owner reference, so that a
restored namespace works again. A user who writes such a Secret knows these tokens, so this policy
requires permission to read it. */}}
{{- if include "trilby.runsSharedInstances" . }}
{{ include "shared.policyHead" (list . "dapr-token-secrets") }}
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        operations: [CREATE, UPDATE]
  matchConditions:
    # Running pods read the tokens of an instance by the Secret's name, whatever its metadata is.
    - name: holds-tokens
      expression: >-
        object.metadata.name.endsWith('-shared-token')
        || has(object.metadata.labels)
        && ('trilby.dev/instance' in object.metadata.labels || 'trilby.dev/api-key-of' in object.metadata.labels)
        || has(object.metadata.ownerReferences)
        && object.metadata.ownerReferences.exists(owner, owner.apiVersion.startsWith('trilby.dev/'))
    # Skip updates that cannot plant a token, such as the removal of a finalizer or an owner.
    - name: may-plant-tokens
      expression: >-
        request.operation == 'CREATE'
        || object.?data.orValue({}) != oldObject.?data.orValue({})
        || object.metadata.?labels.orValue({}) != oldObject.metadata.?labels.orValue({})
        || object.metadata.?ownerReferences.orValue([]).exists(owner,
        !(owner in oldObject.metadata.?ownerReferences.orValue([])))
  validations:
    - expression: authorizer.group('').resource('secrets').namespace(request.namespace).name(object.metadata.name).check('get').allowed()
      message: Trilby would accept the tokens in this Secret, so writing it requires permission to read it; remove its trilby.dev labels and owner references and use a name that does not end in -shared-token, or request that permission
      reason: Forbidden
---
{{ include "shared.policyBinding" (list . "dapr-token-secrets") }}
{{- end }}
