{{- /* Renders a ValidatingAdmissionPolicy and its binding. The policy applies only to the given
service accounts. Takes a dict with root, name, accounts, and the YAML texts rules and checks.
Instead of accounts, it can have users, which is a regular expression for their names. With
params, the checks apply to each object of that kind in the namespace of the request. */}}
{{- define "rbac.policy" -}}
{{- $name := include "trilby.clusterScopedName" (list .root .name) }}
{{- $users := list }}
{{- range .accounts }}
{{- $users = append $users (printf "'system:serviceaccount:%s:%s'" $.root.Release.Namespace .) }}
{{- end -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "trilby.labels" .root | nindent 4 }}
spec:
  failurePolicy: Fail
  {{- with .params }}
  paramKind: {{ toJson . }}
  {{- end }}
  matchConstraints:
    resourceRules:
      {{- .rules | nindent 6 }}
  matchConditions:
    {{- if .users }}
    - name: by-these-users
      expression: request.userInfo.username.matches('{{ .users }}')
    {{- else }}
    - name: by-the-control-plane
      expression: >-
        request.userInfo.username in [{{ join ", " $users }}]
    {{- end }}
  {{- .checks | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "trilby.labels" .root | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  {{- if .params }}
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
  {{- end }}
{{- end }}

{{- /* Returns a CEL expression that is true if an update changes no key of a map, except the given
keys. Comparing all keys also covers fields of future Kubernetes versions. Takes a list with the
path of the map and the keys. */}}
{{- define "rbac.unchangedExcept" -}}
{{- $keys := printf "['%s']" (join "', '" (rest .)) -}}
[[dyn(object).?{{ first . }}.orValue({}), dyn(oldObject).?{{ first . }}.orValue({})]].all(maps,
maps.all(each, each.all(key, key in {{ $keys }}
|| key in maps[0] && key in maps[1] && maps[0][key] == maps[1][key])))
{{- end }}

{{- /* Without this policy, an attacker with the injector's token could redirect every new pod to
another webhook. With the operator's token, the attacker could do the same for every Secret. */}}
{{- define "rbac.webhookPolicyRules" -}}
- apiGroups: [admissionregistration.k8s.io]
  apiVersions: [v1]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  operations: [UPDATE]
{{- end }}

{{- define "rbac.webhookPolicyChecks" -}}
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
{{- end }}

{{- /* Without this policy, sentry's token could change the IP address and the labels of any pod,
and so redirect any Service. */}}
{{- define "rbac.podStatusPolicyRules" -}}
- apiGroups: [""]
  apiVersions: [v1]
  resources: [pods/status]
  operations: [UPDATE]
{{- end }}

{{- define "rbac.podStatusPolicyChecks" -}}
{{- $condition := "trilby.dev/TrustAnchorsExpiring" -}}
validations:
  - expression: >-
      {{- include "rbac.unchangedExcept" (list "metadata" "managedFields") | nindent 6 }}
      &&
      {{- include "rbac.unchangedExcept" (list "status" "conditions") | nindent 6 }}
      && object.status.?conditions.orValue([]).filter(each, each.type != '{{ $condition }}')
      == oldObject.status.?conditions.orValue([]).filter(each, each.type != '{{ $condition }}')
      && object.status.?conditions.orValue([]).filter(each, each.type == '{{ $condition }}').size() <= 1
      && object.status.?conditions.orValue([]).all(each, each.type != '{{ $condition }}'
      || size(each.?message.orValue('') + each.?reason.orValue('') + each.?status.orValue('')) <= 512)
    message: sentry may change only the condition {{ $condition }} of a pod
    reason: Forbidden
{{- end }}

{{- /* Without this policy, the injector's token could falsify replica counts, complete a Job, or
change the labels and owners of a workload. The API server ignores changes to the spec. */}}
{{- define "rbac.workloadStatusPolicyRules" -}}
{{- range include "rbac.workloadStatuses" . | fromYamlArray }}
- apiGroups: {{ toJson .apiGroups }}
  apiVersions: [v1]
  resources: {{ toJson .resources }}
  operations: [UPDATE]
{{- end }}
{{- end }}

{{- define "rbac.workloadStatusPolicyChecks" -}}
{{- $annotation := "trilby.dev/pod-creation-retried-at" -}}
validations:
  - expression: >-
      {{- include "rbac.unchangedExcept" (list "metadata" "managedFields" "annotations") | nindent 6 }}
      &&
      {{- include "rbac.unchangedExcept" (list "metadata.?annotations" $annotation) | nindent 6 }}
      && object.?status == oldObject.?status
      && size(object.metadata.?annotations[?'{{ $annotation }}'].orValue('')) <= 64
    message: the injector may change only the annotation {{ $annotation }} of a workload
    reason: Forbidden
{{- end }}
