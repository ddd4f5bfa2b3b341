{{- /* Allows Dapr 1.19's scheduler to look for a placement service. Without these rules, a replica
that restarts during the migration never becomes ready. Trilby's scheduler does not use them. */}}
{{- define "rbac.daprSchedulerPodRules" -}}
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
{{- end }}

{{- /* Returns "true" if the release has Dapr's Role dapr-scheduler-pods, and one of Dapr's
schedulers may still be running. The first upgrade after a finished migration removes the Role. */}}
{{- define "rbac.daprSchedulerNeedsPods" -}}
{{- $role := lookup "rbac.authorization.k8s.io/v1" "Role" .Release.Namespace "dapr-scheduler-pods" }}
{{- if eq .Release.Name (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $role) }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "dapr-scheduler-server" }}
{{- /* Users can override every label, but only Trilby's scheduler has one of these flags. */}}
{{- $isTrilby := regexMatch "--(etcd-stateful-set|postgres-url-file)" (toJson .spec.template.spec.containers) }}
{{- $isObserved := eq (int .metadata.generation) (int (dig "status" "observedGeneration" 0 .)) }}
{{- $isRolledOut := eq (dig "status" "currentRevision" "" .) (dig "status" "updateRevision" "" .) }}
{{- if not (and $isTrilby $isObserved $isRolledOut) }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}
