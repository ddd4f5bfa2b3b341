{{- /* RBAC cannot limit a patch to one field, and a client that can change a pod template can run
any program. These policies confine the controller's account. */}}
{{- define "rollouts.policies" -}}
{{- $images := compact (list .image .root.Values.global.sidecarRollouts.previousImage) }}
{{- $policies := dict "workloads" (include "rollouts.workloadPolicy" .) "pods" (include "rollouts.podPolicy" .) "images" (include "rollouts.imagePolicy" $images) }}
{{- range $subject, $spec := $policies }}
{{- $name := include "trilby.clusterScopedName" (list $.root (print "dapr-sidecar-rollouts-" $subject)) }}
{{- if ne $subject "images" }}
---
{{- end }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "trilby.labels" $.root | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConditions:
    - name: by-the-rollout-controller
      expression: request.userInfo.username == 'system:serviceaccount:{{ $.root.Release.Namespace }}:dapr-sidecar-rollouts'
  {{- $spec | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "trilby.labels" $.root | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
{{- end }}

{{- /* Returns a CEL expression that is true if two maps are equal, except for some keys. Takes
(list new old keys). Comparing whole maps also covers the fields of future Kubernetes versions. */}}
{{- define "rollouts.equalExcept" -}}
{{- $new := index . 0 }}{{ $old := index . 1 }}{{ $keys := index . 2 | toJson | replace "\"" "'" -}}
{{ $new }}.all(key, key in {{ $keys }} || key in {{ $old }} && {{ $new }}[key] == {{ $old }}[key])
&& {{ $old }}.all(key, key in {{ $keys }} || key in {{ $new }})
{{- end }}

{{- define "rollouts.metadataUnchanged" -}}
- expression: >-
    oldObject == null ||
    {{- include "rollouts.equalExcept" (list "dyn(object.metadata)" "dyn(oldObject.metadata)" (list "generation" "managedFields" "annotations")) | nindent 4 }}
    && {{ include "rollouts.equalExcept" (list "object.metadata.?annotations.orValue({})" "oldObject.metadata.?annotations.orValue({})" (list "deprecated.daemonset.template.generation")) | indent 4 | trim }}
  message: the rollout controller may not change the metadata of an object
  reason: Forbidden
{{- end }}

{{- define "rollouts.workloadPolicy" -}}
matchConstraints:
  resourceRules:
    - apiGroups: [apps, trilby.dev]
      apiVersions: ["*"]
      resources: [deployments, statefulsets, daemonsets, sharedinstances]
      operations: [UPDATE]
variables:
  {{- range $age, $object := dict "new" "object" "old" "oldObject" }}
  - {name: {{ $age }}Spec, expression: "dyn({{ $object }}).?spec.orValue({})"}
  - {name: {{ $age }}Template, expression: "variables.{{ $age }}Spec.?template.orValue({})"}
  - {name: {{ $age }}Metadata, expression: "variables.{{ $age }}Template.?metadata.orValue({})"}
  - name: {{ $age }}Annotations
    expression: variables.{{ $age }}Spec.?podAnnotations.or(variables.{{ $age }}Metadata.?annotations).orValue({})
  {{- end }}
validations:
  {{- include "rollouts.metadataUnchanged" . | nindent 2 }}
  {{- range $part, $keys := dict "Spec" (list "template" "podAnnotations") "Template" (list "metadata") "Metadata" (list "annotations") "Annotations" (list "trilby.dev/sidecar-revision") }}
  - expression: >-
      {{- include "rollouts.equalExcept" (list (print "variables.new" $part) (print "variables.old" $part) $keys) | nindent 6 }}
    message: the rollout controller may change only the pod annotation trilby.dev/sidecar-revision
    reason: Forbidden
  {{- end }}
  - expression: request.kind.group == 'trilby.dev' || 'dapr.io/enabled' in variables.oldAnnotations
    message: the rollout controller may restart only workloads that use Dapr
    reason: Forbidden
{{- end }}

{{- define "rollouts.podPolicy" -}}
matchConstraints:
  resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE]}
validations:
  - expression: >-
      'trilby.dev/sidecar-revision' in oldObject.metadata.?annotations.orValue({})
      && oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'StatefulSet')
      && !oldObject.status.?conditions.orValue([]).exists(condition, condition.type == 'Ready' && condition.status == 'True')
    message: the rollout controller may delete only unready pods of a StatefulSet that it has restarted
    reason: Forbidden
{{- end }}

{{- /* Takes the list of images that the release names. */}}
{{- define "rollouts.imagePolicy" -}}
matchConstraints:
  resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [CREATE, UPDATE]}
variables:
  - {name: new, expression: "object.?data.orValue({})"}
  - {name: old, expression: "oldObject == null ? {} : oldObject.?data.orValue({})"}
validations:
  - expression: object.metadata.name == 'dapr-sidecar-images'
    message: the rollout controller may write only the ConfigMap dapr-sidecar-images
    reason: Forbidden
  {{- include "rollouts.metadataUnchanged" . | nindent 2 }}
  - expression: >-
      !has(object.immutable) && variables.new.all(key, variables.new[key] in {{ toJson . }}
      || variables.old.exists(known, variables.old[known] == variables.new[key]))
    message: the rollout controller may add only the sidecar image of the Helm release
    reason: Forbidden
{{- end }}
