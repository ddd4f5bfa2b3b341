{{- include "trilby.normalizeValues" . -}}
{{- /* A Gateway merges all routes with the same host name. Without this policy, a user who may create
routes in any namespace could receive the requests of API keys, including their tokens. */}}
{{- $gateway := .Values.gateway }}
{{- if and (include "trilby.runsSharedInstances" .) $gateway.name }}
{{- $pattern := $gateway.hostname | replace "." "[.]" | replace "{appId}" "[^.]+" | replace "{namespace}" "[^.]+" }}
{{- $domain := regexReplaceAll "^.*\\}[^.]*" $gateway.hostname "" }}
{{ include "shared.policyHead" (list . "dapr-api-key-routes") }}
  matchConstraints:
    resourceRules:
      - apiGroups: [gateway.networking.k8s.io]
        apiVersions: ["*"]
        resources: [httproutes, grpcroutes]
        operations: [CREATE, UPDATE]
  matchConditions:
    - name: changes-spec
      expression: request.operation == 'CREATE' || object.spec != oldObject.spec
  variables:
    - name: parents
      expression: >-
        object.spec.?parentRefs.orValue([]).filter(parent, parent.name == {{ toJson $gateway.name }}
        && parent[?'namespace'].orValue(request.namespace) == {{ toJson $gateway.namespace }})
    - name: attachesToListener
      expression: >-
        variables.parents.exists(parent,
        !has(parent.sectionName) || parent.sectionName == {{ toJson $gateway.sectionName }})
    - name: hostnames
      expression: object.spec.?hostnames.orValue([])
    - name: coversKeys
      expression: >-
        variables.hostnames.size() == 0
        || variables.hostnames.exists(name, name.matches({{ printf "^%s$" $pattern | toJson }})
        || name.startsWith('*') && ({{ toJson $domain }}.endsWith(name.substring(1)) || name.endsWith({{ toJson $domain }})))
  validations:
    # Only the shared instances controller and administrators may write the status of instances.
    - expression: >-
        !variables.attachesToListener || !variables.coversKeys
        || authorizer.group('trilby.dev').resource('sharedinstances').subresource('status').check('patch').allowed()
      message: {{ printf "this route could receive the requests of Dapr API keys for %s; list other host names in spec.hostnames, or attach it to another listener" $gateway.hostname | quote }}
      reason: Forbidden
---
{{ include "shared.policyBinding" (list . "dapr-api-key-routes") }}
{{- end }}
