{{- /* RBAC cannot limit the names or the content of the objects that an account creates. Without these
policies, the controller's token could run a privileged pod and overwrite any Secret. Takes a dict
with root and images. The parent chart includes this template, because it knows the images. */}}
{{- define "shared.confinement" -}}
---
{{ include "rbac.policy" (dict "root" .root "name" "dapr-shared-instances-egress" "accounts" (list "dapr-shared-instances") "params" (dict "apiVersion" "networking.k8s.io/v1" "kind" "NetworkPolicy") "rules" (include "shared.confinement.egress.rules" .) "checks" (include "shared.confinement.egress.checks" .)) }}
{{- range $subject := list "objects" "metadata" "pods" "access" "network" "data" }}
{{- $rules := include (printf "shared.confinement.%s.rules" $subject) $.root }}
{{- $checks := include (printf "shared.confinement.%s.checks" $subject) $ }}
---
{{ include "rbac.policy" (dict "root" $.root "name" (print "dapr-shared-instances-" $subject) "accounts" (list "dapr-shared-instances") "rules" $rules "checks" $checks) }}
{{- end }}
---
{{ include "rbac.policy" (dict "root" .root "name" "dapr-shared-instances-reports" "users" "^system:serviceaccount:[^:]+:.+-shared$" "rules" (include "shared.confinement.reports.rules" .) "checks" (include "shared.confinement.reports.checks" .)) }}
{{- end }}

{{- /* The controller may write only objects with the names and the label of an instance. */}}
{{- define "shared.confinement.objects.rules" -}}
{{- $resources := dict "" "serviceaccounts, services, configmaps, secrets" "apps" "deployments, daemonsets" "autoscaling" "horizontalpodautoscalers" "coordination.k8s.io" "leases" "gateway.networking.k8s.io" "httproutes, backendtlspolicies" "networking.k8s.io" "networkpolicies" "policy" "poddisruptionbudgets" "rbac.authorization.k8s.io" "roles, rolebindings" }}
{{- $rules := list }}
{{- range $group, $names := $resources }}
{{- $rules = append $rules (printf "- {apiGroups: [%q], apiVersions: [\"*\"], resources: [%s], operations: [CREATE, UPDATE, DELETE]}" $group $names) }}
{{- end }}
{{- join "\n" $rules }}
{{- end }}

{{- define "shared.confinement.objects.checks" -}}
{{- $root := .root }}
{{- $protected := list "kube-system" "kube-public" "kube-node-lease" }}
{{- /* With namespaced RBAC, the apps run in the control plane's namespace. */}}
{{- if not $root.Values.global.rbac.namespaced }}{{ $protected = append $protected $root.Release.Namespace }}{{ end -}}
variables:
  - {name: resource, expression: request.resource.resource}
  - name: versions
    expression: "[dyn(object), dyn(oldObject)].filter(each, each != null).map(each, each.metadata)"
  - {name: name, expression: "string(variables.versions[0].name)"}
  - name: isLeaderLease
    expression: >-
      variables.resource == 'leases' && request.namespace == '{{ $root.Release.Namespace }}'
      && variables.name == 'shared-instances.trilby.dev'
  - name: suffixes
    expression: >-
      {'secrets': ['-shared-token'], 'configmaps': ['-shared-usage'],
      'roles': ['-shared.trilby.dev'], 'rolebindings': ['-shared.trilby.dev'],
      'networkpolicies': ['-shared', '-shared-app'],
      'services': ['-shared', '-shared-app', '-sidecars', '-dapr']}[?variables.resource].orValue(['-shared'])
  # The name of a policy for some of the bound pods ends with a digest of its selector.
  - name: stem
    expression: >-
      variables.resource == 'networkpolicies' && variables.name.matches('-shared-app-[0-9a-f]{16}$')
      ? variables.name.substring(0, size(variables.name) - 17) : variables.name
  - name: labeled
    expression: >-
      variables.versions.filter(each, 'trilby.dev/instance' in each.?labels.orValue({})
      && variables.suffixes.exists(suffix, variables.stem == each.labels['trilby.dev/instance'] + suffix))
  # An instance takes this Service over from the operator, and hands it back.
  - name: isHandover
    expression: >-
      variables.resource == 'services' && variables.name.endsWith('-dapr') && size(variables.labeled) > 0
      && variables.versions.all(each, 'dapr.io/enabled' in each.?labels.orValue({}))
  - name: isKeySecret
    expression: >-
      {{ $root.Values.global.sharedInstances.apiKeys | ternary "true" "false" }} && variables.resource == 'secrets'
      && variables.versions.all(each, 'trilby.dev/api-key-of' in each.?labels.orValue({}))
  - name: newOwners
    expression: >-
      object == null ? [] : object.metadata.?ownerReferences.orValue([]).filter(owner,
      oldObject == null || !(owner in oldObject.metadata.?ownerReferences.orValue([])))
validations:
  - expression: variables.isLeaderLease || !(request.namespace in {{ toJson $protected }})
    message: {{ printf "the shared instances controller may not write to the namespaces %s; set trilby.dev/mode to sidecar there" (join ", " $protected) | quote }}
    reason: Forbidden
  - expression: >-
      size(variables.labeled) == size(variables.versions)
      || variables.isLeaderLease || variables.isHandover || variables.isKeySecret
    message: the shared instances controller may write only objects with the name and the label of an instance
    reason: Forbidden
  - expression: >-
      variables.newOwners.all(owner, owner.apiVersion == 'trilby.dev/v1alpha1'
      && owner.kind in ['SharedInstance', 'ApiKey'])
      && (object == null || variables.isLeaderLease || has(object.metadata.ownerReferences)
      || oldObject != null && !has(oldObject.metadata.ownerReferences))
    message: the shared instances controller may give an object only a SharedInstance or an ApiKey as its owner
    reason: Forbidden
{{- end }}

{{- /* Services, NetworkPolicies, webhooks and other controllers act on labels and annotations. */}}
{{- define "shared.confinement.metadata.rules" -}}
{{ include "shared.confinement.objects.rules" . | replace ", DELETE" "" }}
- {apiGroups: [trilby.dev], apiVersions: ["*"], resources: [sharedinstances, apikeys], operations: [CREATE, UPDATE]}
- {apiGroups: [events.k8s.io], apiVersions: [v1], resources: [events], operations: [CREATE, UPDATE]}
{{- end }}

{{- define "shared.confinement.metadata.checks" -}}
{{- $prefixes := list "dapr.io/" "trilby.dev/" "prometheus.io/" "app.kubernetes.io/managed-by" }}
{{- /* The API server sets this annotation before it evaluates the policies. */}}
{{- $prefixes = append $prefixes "deprecated.daemonset.template.generation" }}
{{- $prefixes = concat $prefixes .root.Values.confinement.extraMetadata -}}
variables:
  - {name: old, expression: "oldObject == null ? dyn({}) : dyn(oldObject)"}
  # The new and the old metadata, of the object and of its pod template.
  - name: pairs
    expression: >-
      dyn([[dyn(object).?metadata, variables.old.?metadata],
      [dyn(object).?spec.?template.?metadata, variables.old.?spec.?template.?metadata]].map(pair,
      {'new': pair[0].orValue({}), 'old': pair[1].orValue({})}))
  # This Service has the annotations that the operator gives it for sidecars.
  - name: fields
    expression: >-
      request.resource.resource == 'services' && object.metadata.name.endsWith('-dapr')
      ? ['labels'] : ['labels', 'annotations']
  - name: changes
    expression: >-
      variables.pairs.map(pair, variables.fields.map(field,
      dyn(pair.new[?field].orValue({})).map(key, string(key)).filter(key,
      pair.new[?field][?key] != pair.old[?field][?key]
      && !{{ toJson $prefixes }}.exists(prefix, key.startsWith(prefix))).join(' ')).join(' ')).join(' ').trim()
validations:
  - expression: variables.changes == ''
    messageExpression: >-
      'the shared instances controller may not set the label or annotation ' + variables.changes
      + '; add its prefix to the Helm value dapr_shared.confinement.extraMetadata'
    reason: Forbidden
  - expression: variables.pairs.all(pair, pair.new.?finalizers.orValue([]) == pair.old.?finalizers.orValue([]))
    message: the shared instances controller may not change finalizers
    reason: Forbidden
{{- end }}

{{- /* An instance runs only daprd and the proxy, under the restricted Pod Security Standard. */}}
{{- define "shared.confinement.pods.rules" -}}
- {apiGroups: [apps], apiVersions: [v1], resources: [deployments, daemonsets], operations: [CREATE, UPDATE]}
{{- end }}

{{- define "shared.confinement.pods.checks" -}}
{{- $settings := .root.Values.confinement }}
{{- $repositories := list }}
{{- range concat .images $settings.extraImages }}
{{- $repositories = append $repositories (regexReplaceAll "(:[^/:@]+)?(@.*)?$" . "") }}
{{- end -}}
variables:
  - {name: pod, expression: dyn(object).spec.template.spec}
  - {name: containers, expression: "variables.pod.containers + variables.pod.?initContainers.orValue([])"}
  - {name: old, expression: "oldObject == null ? dyn({}) : dyn(oldObject).spec.template"}
  - name: oldContainers
    expression: variables.old.?spec.?containers.orValue([]) + variables.old.?spec.?initContainers.orValue([])
  - name: unknownImages
    expression: >-
      variables.containers.map(each, string(each.image)).filter(image,
      !variables.oldContainers.exists(old, old.image == image)
      && !{{ uniq $repositories | toJson }}.exists(repository,
      image.startsWith(repository) && image.substring(size(repository)).matches('^([:@][^/]+)?$')))
  - name: handlers
    expression: >-
      variables.containers.map(each, [each.?startupProbe, each.?readinessProbe, each.?livenessProbe,
      each.?lifecycle.?postStart, each.?lifecycle.?preStop].map(handler, handler.orValue({})))
validations:
  - expression: size(variables.unknownImages) == 0
    messageExpression: >-
      'the shared instances controller may not run the image ' + variables.unknownImages[0]
      + '; add its repository to the Helm value dapr_shared.confinement.extraImages'
    reason: Forbidden
  # A workload adopts and deletes the pods that its selector matches.
  - expression: >-
      dyn(object).spec.selector.?matchLabels.orValue({})
      == {'trilby.dev/instance': object.metadata.?labels[?'trilby.dev/instance'].orValue('')}
    message: the shared instances controller may select only the pods of an instance
    reason: Forbidden
  - expression: "!variables.pod.?priorityClassName.orValue('').startsWith('system-')"
    message: the shared instances controller may not use a system priority class; set spec.priorityClassName of the SharedInstance to another class
    reason: Forbidden
  {{- if not $settings.allowServiceAccountName }}
  - expression: variables.pod.?serviceAccountName.orValue('') == object.metadata.name
    message: the shared instances controller may run pods only with the service account of their instance; see the Helm value dapr_shared.confinement.allowServiceAccountName
    reason: Forbidden
  {{- end }}
  - expression: >-
      size(variables.pod.containers) == 1 && variables.pod.containers[0].name == 'daprd'
      && variables.containers.all(each, (each.?command.orValue([]) + each.?args.orValue([]) + [''])[0]
      in ['/daprd', '/dlv', '/proxy'])
      && variables.handlers.all(handlers, handlers.all(each,
      each.?exec.?command.orValue(['/proxy'])[0] == '/proxy'
      && each.?httpGet.?host.orValue('') == '' && each.?tcpSocket.?host.orValue('') == ''))
    message: the shared instances controller may run only daprd and the proxy
    reason: Forbidden
  # The modes are 0444 and 0644.
  - expression: >-
      variables.pod.?volumes.orValue([]).all(volume,
      has(volume.secret) && volume.secret.defaultMode in [292, 420]
      && volume.secret.?items.orValue([]).all(item, !has(item.mode))
      || has(volume.configMap) && volume.configMap.defaultMode in [292, 420]
      && volume.configMap.?items.orValue([]).all(item, !has(item.mode))
      || has(volume.projected) && volume.projected.sources.all(source, has(source.serviceAccountToken)))
    message: the shared instances controller may mount only Secrets and ConfigMaps that are not executable, and the pod's token
    reason: Forbidden
  - expression: >-
      ['hostNetwork', 'hostPID', 'hostIPC', 'nodeName', 'runtimeClassName', 'resourceClaims'].all(field,
      !(field in variables.pod))
      && variables.pod.securityContext.all(field, field in ['runAsNonRoot', 'seccompProfile', 'sysctls'])
      && variables.pod.securityContext.?sysctls.orValue([]).all(sysctl,
      sysctl.name in ['net.ipv4.tcp_keepalive_intvl', 'net.ipv4.tcp_keepalive_time'])
      && variables.pod.securityContext.?seccompProfile.?type.orValue('RuntimeDefault') == 'RuntimeDefault'
      && variables.containers.all(each, each.?ports.orValue([]).all(port, !has(port.hostPort))
      && each.?securityContext.orValue({}).all(field, field in ['allowPrivilegeEscalation', 'capabilities',
      'readOnlyRootFilesystem', 'runAsGroup', 'runAsNonRoot', 'runAsUser', 'seccompProfile'])
      && !each.?securityContext.?allowPrivilegeEscalation.orValue(true)
      && each.?securityContext.?runAsNonRoot.orValue(false) && each.?securityContext.?runAsUser.orValue(1) != 0
      && each.?securityContext.?seccompProfile.?type.orValue('') == 'RuntimeDefault'
      && 'ALL' in each.?securityContext.?capabilities.?drop.orValue([])
      && !each.?securityContext.?capabilities.?add.hasValue())
    message: the shared instances controller may run only pods that pass the restricted Pod Security Standard
    reason: Forbidden
{{- end }}

{{- /* The rules are those of shared-instances/core/src/objects/access.rs. */}}
{{- define "shared.confinement.access.rules" -}}
- {apiGroups: [rbac.authorization.k8s.io], apiVersions: [v1], resources: [roles, rolebindings], operations: [CREATE, UPDATE]}
{{- end }}

{{- define "shared.confinement.access.checks" -}}
variables:
  - name: verbs
    expression: >-
      {'trilby.dev/apikeys': ['list', 'watch'], 'discovery.k8s.io/endpointslices': ['list', 'watch'],
      '/secrets': ['get', 'list'], '/configmaps': ['patch'],
      'coordination.k8s.io/leases': ['get', 'list', 'watch', 'update']}
  - name: instance
    expression: "object.metadata.?labels[?'trilby.dev/instance'].orValue('') + '-shared'"
  - name: names
    expression: "{'configmaps': [variables.instance + '-usage'], 'leases': [string(variables.instance)]}"
  - name: rules
    expression: "dyn(object).?rules.orValue(null) == null ? [] : dyn(object).rules"
validations:
  - expression: >-
      variables.rules.all(rule, rule.apiGroups.all(group, rule.resources.all(resource,
      rule.verbs.all(verb, verb in variables.verbs[?(group + '/' + resource)].orValue([]))
      && rule.?resourceNames.orValue([]) == variables.names[?resource].orValue([]))))
    message: the shared instances controller may grant only the permissions of an instance
    reason: Forbidden
  # A policy cannot read the Role, so only its name shows that the controller has created it.
  - expression: >-
      request.resource.resource != 'rolebindings'
      || dyn(object).roleRef.kind == 'Role' && dyn(object).roleRef.name == object.metadata.name
      && dyn(object).?subjects.orValue([]).all(subject, subject.kind == 'ServiceAccount'
      && subject.?namespace.orValue('') == request.namespace
      {{- if not .root.Values.confinement.allowServiceAccountName }} && subject.name == variables.instance{{ end }})
    message: the shared instances controller may bind only the Role of an instance, and only to its service account
    reason: Forbidden
{{- end }}

{{- /* These objects act on pods that they select, or on an object that they name. */}}
{{- define "shared.confinement.network.rules" -}}
- {apiGroups: [""], apiVersions: [v1], resources: [services], operations: [CREATE, UPDATE]}
- {apiGroups: [networking.k8s.io], apiVersions: [v1], resources: [networkpolicies], operations: [CREATE, UPDATE]}
- {apiGroups: [policy], apiVersions: [v1], resources: [poddisruptionbudgets], operations: [CREATE, UPDATE]}
- {apiGroups: [autoscaling], apiVersions: [v2], resources: [horizontalpodautoscalers], operations: [CREATE, UPDATE]}
- {apiGroups: [gateway.networking.k8s.io], apiVersions: ["*"], resources: [httproutes, backendtlspolicies], operations: [CREATE, UPDATE]}
{{- end }}

{{- define "shared.confinement.network.checks" -}}
{{- $gateway := .root.Values.gateway -}}
variables:
  - {name: resource, expression: request.resource.resource}
  - {name: spec, expression: dyn(object).spec}
  - name: appId
    expression: "object.metadata.?labels[?'trilby.dev/instance'].orValue('')"
  - {name: own, expression: "dyn({'trilby.dev/instance': variables.appId})"}
  - {name: replicaPeers, expression: "dyn([{'podSelector': {'matchLabels': variables.own}}])"}
  - name: isForBoundPods
    expression: variables.resource == 'networkpolicies' && !object.metadata.name.endsWith('-shared')
  - name: isUnchanged
    expression: oldObject != null && dyn(object).spec == dyn(oldObject).spec
validations:
  - expression: >-
      variables.resource != 'services' || variables.isUnchanged
      || !has(variables.spec.externalIPs) && !has(variables.spec.loadBalancerIP)
      && (variables.spec.?clusterIP.orValue('') == 'None' && variables.spec.type == 'ClusterIP'
      || variables.spec.?selector.orValue({}) == variables.own && variables.spec.type != 'ExternalName'
      && !object.metadata.name.endsWith('-dapr'))
    message: the shared instances controller may create only headless Services and Services for the pods of an instance
    reason: Forbidden
  - expression: >-
      !(variables.resource in ['networkpolicies', 'poddisruptionbudgets']) || variables.isForBoundPods
      || variables.spec.?podSelector.or(variables.spec.?selector).?matchLabels.orValue({}) == variables.own
    message: the shared instances controller may select only the pods of an instance
    reason: Forbidden
  - expression: >-
      !variables.isForBoundPods
      || variables.spec.?podSelector.?matchLabels[?'trilby.dev/bound-to'].orValue('') == variables.appId
      && variables.spec.?ingress.orValue([]).all(rule, rule.?from.orValue([]) == variables.replicaPeers)
      && variables.spec.?egress.orValue([]).all(rule, rule.?to.orValue([]) == variables.replicaPeers)
    message: the shared instances controller may connect only bound pods, and only to their instance
    reason: Forbidden
  - expression: >-
      variables.resource != 'poddisruptionbudgets' || variables.spec.?maxUnavailable.orValue(0) == 1
    message: the shared instances controller may not block evictions
    reason: Forbidden
  - expression: >-
      variables.resource != 'horizontalpodautoscalers'
      || variables.spec.scaleTargetRef.kind == 'SharedInstance'
    message: the shared instances controller may scale only a SharedInstance
    reason: Forbidden
  - expression: >-
      variables.resource != 'backendtlspolicies'
      || variables.spec.targetRefs.all(target, target.name == object.metadata.name)
    message: the shared instances controller may set TLS only for the Service of an instance
    reason: Forbidden
  - expression: >-
      variables.resource != 'httproutes' || variables.isUnchanged
      || variables.spec.?hostnames.orValue([]) == [{{ toJson $gateway.hostname }}
      .replace('{appId}', variables.appId).replace('{namespace}', request.namespace)]
      && variables.spec.parentRefs.all(parent, parent.name == {{ toJson $gateway.name }})
      && variables.spec.rules.all(rule, !has(rule.filters) && rule.backendRefs.all(backend,
      backend.name == object.metadata.name && !has(backend.filters) && !backend[?'namespace'].hasValue()))
    message: the shared instances controller may route only the host name of an app to its instance
    reason: Forbidden
{{- end }}

{{- /* The controller copies the egress rules of an app's pods to the replicas. It must not use that to
lift a restriction that applies to all pods of a namespace. */}}
{{- define "shared.confinement.egress.rules" -}}
- {apiGroups: [networking.k8s.io], apiVersions: [v1], resources: [networkpolicies], operations: [CREATE, UPDATE]}
{{- end }}

{{- define "shared.confinement.egress.checks" -}}
variables:
  - name: restrictsNamespace
    expression: >-
      'Egress' in params.spec.?policyTypes.orValue([])
      && size(params.spec.?podSelector.?matchLabels.orValue({})) == 0
      && size(params.spec.?podSelector.?matchExpressions.orValue([])) == 0
  - name: appId
    expression: "object.metadata.?labels[?'trilby.dev/instance'].orValue('')"
  - name: ownPeers
    expression: >-
      dyn([[{'podSelector': {'matchLabels': {'trilby.dev/instance': variables.appId}}}],
      [{'podSelector': {'matchLabels': {'trilby.dev/bound-to': variables.appId}}}]])
validations:
  - expression: >-
      !variables.restrictsNamespace
      || dyn(object).spec.?egress.orValue([]).all(rule, rule.?to.orValue([]) in variables.ownPeers)
    message: in a namespace that restricts egress, the shared instances controller may allow egress only to an instance and its bound pods
    reason: Forbidden
{{- end }}

{{- /* Other controllers find Secrets and ConfigMaps by a label or a type, and act on their data. */}}
{{- define "shared.confinement.data.rules" -}}
- {apiGroups: [""], apiVersions: [v1], resources: [secrets, configmaps], operations: [CREATE, UPDATE]}
{{- end }}

{{- define "shared.confinement.data.checks" -}}
variables:
  - {name: data, expression: "dyn(object).?data.orValue({})"}
  - {name: old, expression: "oldObject == null ? dyn({}) : dyn(oldObject).?data.orValue({})"}
  - name: written
    expression: variables.data.filter(key, !(key in variables.old) || variables.old[key] != variables.data[key])
validations:
  # The dynamic loader runs a file even if it is not executable. f0VMR is the start of an ELF file in
  # base64.
  - expression: >-
      request.resource.resource != 'secrets' || dyn(object).type == 'Opaque'
      && variables.written.all(key, key in ['token', 'relay-keys', 'accepted',
      'app-token', 'daprd-token', 'DAPR_API_TOKEN', 'DAPR_HTTP_ENDPOINT', 'DAPR_GRPC_ENDPOINT']
      && !string(variables.data[key]).startsWith('f0VMR'))
    message: the shared instances controller may write only tokens and endpoints, to opaque Secrets
    reason: Forbidden
  - expression: >-
      request.resource.resource != 'configmaps' || size(variables.written) == 0 && !has(dyn(object).binaryData)
    message: the shared instances controller may not write data to a ConfigMap
    reason: Forbidden
{{- end }}

{{- /* The controller can run a pod as the account of an instance. That account must not be able to set
the metadata that the controller may not set. */}}
{{- define "shared.confinement.reports.rules" -}}
- {apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [UPDATE]}
- {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [UPDATE]}
{{- end }}

{{- define "shared.confinement.reports.checks" -}}
validations:
  - expression: >-
      !oldObject.metadata.?labels[?'trilby.dev/instance'].hasValue()
      || ['labels', 'finalizers', 'ownerReferences'].all(field,
      dyn(object.metadata)[?field] == dyn(oldObject.metadata)[?field])
      && object.metadata.?annotations.orValue({}).all(key, key.startsWith('trilby.dev/')
      || object.metadata.?annotations[?key] == oldObject.metadata.?annotations[?key])
    message: a shared instance may not change the metadata of its ConfigMap or its Lease
    reason: Forbidden
{{- end }}
