{{- include "trilby.normalizeValues" . -}}
{{- /* Like a pod, a SharedInstance can run daprd with any Secret and any app ID of its namespace,
so this policy requires permission to create pods. */}}
{{- if include "trilby.runsSharedInstances" . }}
{{ include "shared.policyHead" (list . "dapr-shared-instances") }}
  matchConstraints:
    resourceRules:
      - apiGroups: [trilby.dev]
        apiVersions: [v1alpha1]
        resources: [sharedinstances]
        operations: [CREATE, UPDATE]
  matchConditions:
    # Exempt the instances that the controller creates for annotated workloads. A user who can
    # create such a workload can already run pods.
    - name: not-made-for-annotations
      expression: >-
        request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:dapr-shared-instances'
    # Another policy confines the rollout controller to one annotation.
    - name: not-a-rollout
      expression: >-
        request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:dapr-sidecar-rollouts'
    # Skip metadata-only updates, such as finalizers and labels, which do not affect pods. The
    # annotation is an exception, because it selects daprd's Configuration.
    - name: changes-spec
      expression: >-
        request.operation == 'CREATE' || has(object.spec) != has(oldObject.spec)
        || has(object.spec) && object.spec != oldObject.spec
        || object.metadata.?annotations[?'trilby.dev/workload-configuration'].orValue('')
        != oldObject.metadata.?annotations[?'trilby.dev/workload-configuration'].orValue('')
  validations:
    - expression: authorizer.group('').resource('pods').namespace(request.namespace).check('create').allowed()
      message: a SharedInstance runs pods, so creating or changing one requires permission to create pods in its namespace
      reason: Forbidden
    - expression: >-
        object.?spec.?service.?type.orValue('ClusterIP') == 'ClusterIP'
        || authorizer.group('').resource('services').namespace(request.namespace).check('create').allowed()
      message: spec.service.type exposes a Service, which requires permission to create Services in this namespace; remove the field or request that permission
      reason: Forbidden
    {{- if not .Values.confinement.allowServiceAccountName }}
    - expression: "!object.?spec.?serviceAccountName.hasValue()"
      message: spec.serviceAccountName is disabled in this cluster; remove the field, or enable it with the Helm value dapr_shared.confinement.allowServiceAccountName
      reason: Forbidden
    {{- end }}
---
{{ include "shared.policyBinding" (list . "dapr-shared-instances") }}
{{- end }}
