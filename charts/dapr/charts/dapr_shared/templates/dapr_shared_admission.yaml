{{- /* A SharedInstance runs any image as any account of its namespace, as a pod does. Kubernetes has such policies since 1.30. */}}
{{- if and (include "trilby.runsSharedInstances" .) (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dapr-shared-instances
  labels:
    app: dapr-shared-instances
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [trilby.dev]
        apiVersions: [v1alpha1]
        resources: [sharedinstances]
        operations: [CREATE, UPDATE]
  matchConditions:
    # Those for annotated workloads: who made the workload makes pods.
    - name: not-made-for-annotations
      expression: >-
        request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:dapr-shared-instances'
    # Finalizers and labels change no pod.
    - name: changes-spec
      expression: >-
        request.operation == 'CREATE' || has(object.spec) != has(oldObject.spec)
        || has(object.spec) && object.spec != oldObject.spec
  validations:
    - expression: authorizer.group('').resource('pods').namespace(request.namespace).check('create').allowed()
      message: a SharedInstance runs pods, so whoever creates or changes one needs the right to create pods in its namespace
      reason: Forbidden
    - expression: >-
        object.?spec.?service.?type.orValue('ClusterIP') == 'ClusterIP'
        || authorizer.group('').resource('services').namespace(request.namespace).check('create').allowed()
      message: spec.service.type exposes a Service, which needs the right to create Services in this namespace; leave it out, or ask for that right
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dapr-shared-instances
  labels:
    app: dapr-shared-instances
    {{- include "trilby.labels" . | nindent 4 }}
spec:
  policyName: dapr-shared-instances
  validationActions: [Deny]
{{- end }}
