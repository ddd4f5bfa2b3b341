# Dapr's end-to-end suites refuse to start unless each pod of a Deployment has a container named
# `daprd` (Dapr: tests/platforms/kubernetes/appmanager.go). This policy adds an idle one to each pod
# that the injector has bound.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata:
  name: dapr-e2e-bound
spec:
  reinvocationPolicy: IfNeeded
  matchConstraints:
    namespaceSelector:
      matchLabels: {e2e.trilby.dev/bound: "true"}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  # The policy runs again after the injector only if it has run before it, so it must match every pod.
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        'trilby.dev/bound-to' in object.metadata.?labels.orValue({})
        && object.spec.restartPolicy == 'Always'
        && !object.spec.containers.exists(container, container.name == 'daprd')
        ? [JSONPatch{op: 'add', path: '/spec/containers/-', value: Object.spec.containers{
        name: 'daprd', image: 'docker.io/local/pause:1', imagePullPolicy: 'Never'}}] : []
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: dapr-e2e-bound
spec:
  policyName: dapr-e2e-bound
---
# Most of Dapr's apps call localhost. Its gRPC subscribers only receive calls, so they can opt out of the
# relay.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata:
  name: dapr-e2e-opt-out
spec:
  reinvocationPolicy: Never
  matchConstraints:
    namespaceSelector:
      matchLabels: {e2e.trilby.dev/opt-out: "true"}
    resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], resources: [deployments], operations: [CREATE]}
  matchConditions:
  - name: grpc-subscriber
    expression: object.metadata.name.matches('^pubsub-subscriber-.*grpc$')
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        [JSONPatch{op: 'add', path: '/spec/template/metadata/annotations/trilby.dev~1relay', value: 'false'}]
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: dapr-e2e-opt-out
spec:
  policyName: dapr-e2e-opt-out
