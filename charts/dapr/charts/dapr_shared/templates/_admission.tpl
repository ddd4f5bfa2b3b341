{{- /* Renders a ValidatingAdmissionPolicy up to the start of its spec. Takes (list root name). */}}
{{- define "shared.policyHead" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ index . 1 }}
  labels:
    app: dapr-shared-instances
    {{- include "trilby.labels" (index . 0) | nindent 4 }}
spec:
  failurePolicy: Fail
{{- end }}

{{- /* Renders the binding that enforces a policy. Takes (list root name). */}}
{{- define "shared.policyBinding" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ index . 1 }}
  labels:
    app: dapr-shared-instances
    {{- include "trilby.labels" (index . 0) | nindent 4 }}
spec:
  policyName: {{ index . 1 }}
  validationActions: [Deny]
{{- end }}
