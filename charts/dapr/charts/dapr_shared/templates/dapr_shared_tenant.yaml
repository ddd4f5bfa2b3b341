{{- include "trilby.normalizeValues" . -}}
{{- /* Managed mode: a role for tenants who use Dapr through API keys, and a policy that closes the
indirect ways from that role into daprd's pods. See docs/guides/api-key-access.md. */}}
{{- if and (include "trilby.runsSharedInstances" .) .Values.managedMode.enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-tenant
  labels:
    {{- include "trilby.labels" . | nindent 4 }}
rules:
  - apiGroups: [dapr.io]
    resources: [components, subscriptions, resiliencies]
    verbs: [get, list, watch, create, update, patch, delete]
  # Not apikeys/status, which holds the digest of the accepted token.
  - apiGroups: [trilby.dev]
    resources: [apikeys]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [trilby.dev]
    resources: [sharedinstances]
    verbs: [get, list, watch]
  # Tenants read the Secrets of their keys, and write the credentials of their Components.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, update, patch, delete]
---
{{ include "shared.policyHead" (list . "dapr-tenant") }}
  matchConstraints:
    resourceRules:
      - apiGroups: [dapr.io]
        apiVersions: [v1alpha1]
        resources: [components]
        operations: [CREATE, UPDATE]
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        operations: [CREATE, UPDATE, DELETE]
  variables:
    # A tenant is a user who may create API keys, but may not run pods.
    - name: isTenant
      expression: >-
        authorizer.group('trilby.dev').resource('apikeys').namespace(request.namespace).check('create').allowed()
        && !authorizer.group('').resource('pods').namespace(request.namespace).check('create').allowed()
    - name: isComponent
      expression: request.resource.resource == 'components'
    - name: current
      expression: "request.operation == 'DELETE' ? oldObject : object"
    - name: settings
      expression: "variables.isComponent ? object.?spec.?metadata.orValue([]) : []"
    - name: allowedSettings
      expression: >-
        {{ include "shared.settingsByType" . }}
    # daprd ignores the case of names.
    - name: refusedSettings
      expression: >-
        variables.settings.map(entry, string(entry.name)).filter(name, !(object.spec.type in variables.allowedSettings)
        || !(name.lowerAscii() in variables.allowedSettings[object.spec.type]))
  validations:
    - expression: >-
        !variables.isComponent
        || object.?spec.?type.orValue('') in {{ toJson .Values.managedMode.componentTypes }}
        || !variables.isTenant
      message: {{ printf "tenants may not use this type of Component; choose one of %s" (join ", " .Values.managedMode.componentTypes) | quote }}
      reason: Forbidden
    - expression: variables.refusedSettings.size() == 0 || !variables.isTenant
      messageExpression: >-
        'tenants may not use the setting ' + variables.refusedSettings[0] + ' with this type of Component;
        remove it, or ask an administrator to add it to dapr_shared.managedMode.extraComponentSettings'
      reason: Forbidden
    - expression: variables.settings.all(entry, !has(entry.envRef)) || !variables.isTenant
      message: envRef reads from daprd's pod, which tenants may not do; use secretKeyRef or value
      reason: Forbidden
    - expression: >-
        variables.isComponent
        || variables.current.?type.orValue('') != 'kubernetes.io/service-account-token'
        && !variables.current.metadata.name.endsWith('-shared-token')
        || !variables.isTenant
      message: this Secret would hold credentials of daprd's pods, which tenants may not write; use another type and a name that does not end in -shared-token
      reason: Forbidden
---
{{ include "shared.policyBinding" (list . "dapr-tenant") }}
{{- end }}
