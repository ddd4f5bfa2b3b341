{{- include "trilby.normalizeValues" . -}}
{{- /* Rejects invalid combinations of values that the schema cannot express, and unsafe
upgrades. Renders nothing. */}}
{{- with include "trilby.daprImageValues" . }}
{{- fail (printf "these values select images of Dapr's control plane, which this chart cannot run: %s. Remove them, or set them to a mirror of Trilby's images and a tag that contains \"trilby\"" .) }}
{{- end }}
{{- $daprd := include "trilby.daprdImage" (list . .Values.dapr_sidecar_injector.image.name) }}
{{- if hasPrefix "ghcr.io/trilby-dev/" $daprd }}
{{- fail (printf "dapr_sidecar_injector.image.name selects %s, but Trilby publishes no sidecar image: remove the value, or set it to a full image reference" $daprd) }}
{{- end }}
{{- include "trilby.refuseSidecarDowngrade" . }}
{{- if .Values.global.strictValues }}
{{- with include "trilby.ignoredValues" . }}
{{- fail (printf "global.strictValues is true, and these values have no effect: %s. Correct or remove them; `trilby check --to VERSION --values FILE` suggests similar names" (replace "\n" ", " .)) }}
{{- end }}
{{- end }}
{{- $actors := .Values.global.actors }}
{{- $sidecar := .Values.dapr_sidecar_injector }}
{{- if and $actors.enabled (ne $actors.serviceName "placement") (not $actors.serviceAddress) }}
{{- fail (printf "global.actors.serviceName is %q: set global.actors.serviceAddress to that service's name:port" $actors.serviceName) }}
{{- end }}
{{- if and .Values.global.reminders.serviceName (not .Values.global.reminders.serviceAddress) }}
{{- fail (printf "global.reminders.serviceName is %q: set global.reminders.serviceAddress to that service's name:port" .Values.global.reminders.serviceName) }}
{{- end }}
{{- if .Values.global.scheduler.placement.enabled }}
{{- fail "global.scheduler.placement.enabled is true, but this chart runs a separate placement service, which sidecars would use instead of the scheduler: set it to false (see docs/guides/migrate.md for the order of steps)" }}
{{- end }}
{{- $scheduler := .Values.dapr_scheduler }}
{{- $replicas := int $scheduler.replicaCount }}
{{- if $scheduler.postgres.secretName }}
{{- $etcdValues := dict "etcdEmbed" (not $scheduler.etcdEmbed) "cluster.inMemoryStorage" $scheduler.cluster.inMemoryStorage }}
{{- range $name, $value := merge $etcdValues (pick $scheduler "etcdClientEndpoints" "etcdClientUsername" "etcdClientPassword" "etcdClientPasswordSecret" "etcdClientTLSSecret") }}
{{- if $value }}
{{- fail (printf "dapr_scheduler.postgres.secretName selects PostgreSQL, but another value configures the storage of etcd: remove dapr_scheduler.%s" $name) }}
{{- end }}
{{- end }}
{{- if and $scheduler.overrideBroadcastHostPort (gt $replicas 1) }}
{{- fail "dapr_scheduler.overrideBroadcastHostPort gives all replicas one address, but with PostgreSQL sidecars must reach the leader: remove the value, or set dapr_scheduler.replicaCount to 1" }}
{{- end }}
{{- else if $scheduler.postgres.caSecretName }}
{{- fail "dapr_scheduler.postgres.caSecretName is set without a database: set dapr_scheduler.postgres.secretName, or remove the value" }}
{{- else if not (has $replicas (list 1 3 5)) }}
{{- fail (printf "dapr_scheduler.replicaCount must be 1, 3 or 5, because etcd needs a majority of its members, but it is %d" $replicas) }}
{{- end }}
{{- /* Switching the job store must not strand jobs, or leave jobs behind that could fire later. These
checks read the cluster, so `helm template` skips them. */}}
{{- if .Values.global.scheduler.enabled }}
{{- $store := include "scheduler.store" $scheduler }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace "dapr-scheduler-server" }}
{{- $service := lookup "v1" "Service" .Release.Namespace "dapr-scheduler-server" }}
{{- $runsOther := and $running (ne $store (dig "spec" "selector" "matchLabels" "trilby.dev/job-store" "etcd" $running)) }}
{{- $usedOther := and $service (ne $store (dig "metadata" "annotations" "trilby.dev/job-store" "etcd" $service)) }}
{{- $staysPaused := and $scheduler.paused (dig "metadata" "annotations" "trilby.dev/paused" "" $service) }}
{{- if or $runsOther (and $usedOther (not $staysPaused)) }}
{{- fail (printf "dapr_scheduler.postgres.secretName would switch the scheduler's job store to %s, which does not move its jobs, reminders and workflows: keep the current value, or follow the steps in docs/guides/scheduler-postgresql.md" $store) }}
{{- end }}
{{- if and $scheduler.postgres.secretName (not $scheduler.paused) }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if and (hasPrefix "dapr-scheduler-data-dir-" .metadata.name) (not .metadata.deletionTimestamp) }}
{{- fail (printf "the scheduler would use PostgreSQL, but a volume of its etcd still exists: PVC %s. Move its jobs if you need them, and then delete the PVC; see docs/guides/scheduler-postgresql.md" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "trilby.refuseImmutableChanges" . }}
{{- range $name := list "labels" "k8sLabels" }}
{{- if hasKey (get $.Values.global $name) "app" }}
{{- fail (printf "the label app is set in global.%s, but the selectors of the control plane's workloads use that label and cannot change: remove the label" $name) }}
{{- end }}
{{- end }}
{{- if and (not (hasSuffix "DualStack" .Values.global.ipFamilyPolicy)) (gt (len .Values.global.ipFamilies) 1) }}
{{- fail "global.ipFamilies has two entries, but global.ipFamilyPolicy allows only one, so Kubernetes would reject every Service: remove the second entry, or set the policy to PreferDualStack" }}
{{- end }}
{{- if hasKey $sidecar.sidecarDefaults "trilby.dev/mode" }}
{{- fail "dapr_sidecar_injector.sidecarDefaults must not contain trilby.dev/mode: set global.sharedInstances.defaultMode instead" }}
{{- end }}
{{- if or .Values.global.sidecarRollouts.enabled .Values.dapr_sentry.rotation.restarts }}
{{- if not .Values.dapr_rbac.admissionPolicies.enabled }}
{{- fail "global.sidecarRollouts.enabled and dapr_sentry.rotation.restarts need the pod condition that sentry may set only under an admission policy: set dapr_rbac.admissionPolicies.enabled to true" }}
{{- end }}
{{- if kindIs "invalid" $sidecar.shutdownDelaySeconds }}
{{- fail "global.sidecarRollouts.enabled and dapr_sentry.rotation.restarts restart workloads, which can fail calls to pods without a shutdown delay: set dapr_sidecar_injector.shutdownDelaySeconds to 25, or to 0 to accept such failures" }}
{{- end }}
{{- end }}
{{- if .Values.global.sidecarRollouts.enabled }}
{{- if .Values.global.rbac.namespaced }}
{{- fail "global.sidecarRollouts.enabled requires cluster-wide permissions, but global.rbac.namespaced is true: set one of them to false" }}
{{- end }}
{{- if hasKey $sidecar.sidecarDefaults "dapr.io/sidecar-image" }}
{{- fail "dapr_sidecar_injector.sidecarDefaults contains dapr.io/sidecar-image, which would override every sidecar rollout: set dapr_sidecar_injector.image.name instead" }}
{{- end }}
{{- end }}
{{- if and (include "trilby.runsSharedInstances" .) (not .Values.dapr_rbac.admissionPolicies.enabled) }}
{{- fail "only admission policies confine the shared instances controller: set dapr_rbac.admissionPolicies.enabled to true, or global.sharedInstances.enabled to false" }}
{{- end }}
{{- include "trilby.refuseDisablingApiKeys" . }}
{{- $shared := .Values.dapr_shared }}
{{- if and (or $shared.gateway.name $shared.managedMode.enabled) (not (and .Values.global.sharedInstances.enabled .Values.global.sharedInstances.apiKeys)) }}
{{- fail "dapr_shared.gateway and dapr_shared.managedMode need API keys: set global.sharedInstances.enabled and global.sharedInstances.apiKeys to true" }}
{{- end }}
{{- if $shared.gateway.name }}
{{- if not $shared.gateway.namespace }}
{{- fail "dapr_shared.gateway.name is set without a namespace: set dapr_shared.gateway.namespace to the namespace of the Gateway" }}
{{- end }}
{{- if not $shared.gateway.sectionName }}
{{- fail "dapr_shared.gateway.name is set without a listener, so API keys could be sent without TLS: set dapr_shared.gateway.sectionName to the name of the Gateway's HTTPS listener" }}
{{- end }}
{{- $pattern := toString $shared.gateway.hostname }}
{{- $example := $pattern | replace "{appId}" "a" | replace "{namespace}" "a" }}
{{- if not (and (contains "{appId}" $pattern) (regexMatch `^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)+$` $example)) }}
{{- fail (printf "dapr_shared.gateway.hostname is %q, which does not give each app a host name: set it to a lowercase pattern such as {appId}--{namespace}.dapr.example.com" $pattern) }}
{{- end }}
{{- end }}
{{- if not (kindIs "invalid" $sidecar.sidecarRunAsUser) }}
{{- $user := $sidecar.sidecarRunAsUser | int64 }}
{{- if and $sidecar.sidecarRunAsNonRoot (le $user 0) }}
{{- fail (printf "dapr_sidecar_injector.sidecarRunAsUser is %d, but sidecarRunAsNonRoot is true: use a user ID greater than 0" $user) }}
{{- end }}
{{- if and (not $sidecar.sidecarRunAsNonRoot) (ne $user 0) }}
{{- fail (printf "dapr_sidecar_injector.sidecarRunAsUser is %d, but sidecarRunAsNonRoot is false: remove one of them" $user) }}
{{- end }}
{{- end }}
{{- /* Fails if the controller serves API keys now, and these values would turn them off. It could then
no longer issue or expose them. This check reads the cluster, so `helm template` skips it. */}}
{{- define "trilby.refuseDisablingApiKeys" -}}
{{- $global := .Values.global }}
{{- $keepsKeys := and $global.sharedInstances.enabled $global.sharedInstances.apiKeys }}
{{- if and (not $keepsKeys) (not $global.revision) (.Capabilities.APIVersions.Has "trilby.dev/v1alpha1/ApiKey") }}
{{- $namespace := ternary .Release.Namespace "" (not (not $global.rbac.namespaced)) }}
{{- $role := lookup "rbac.authorization.k8s.io/v1" (ternary "ClusterRole" "Role" (not $namespace)) $namespace "dapr-shared-instances" }}
{{- $servesKeys := false }}
{{- range $role.rules }}
{{- if has "apikeys" .resources }}{{ $servesKeys = true }}{{ end }}
{{- end }}
{{- if $servesKeys }}
{{- range (lookup "trilby.dev/v1alpha1" "ApiKey" $namespace "").items }}
{{- if not .metadata.deletionTimestamp }}
{{- fail (printf "these values would turn off the existing API keys, such as %s/%s: set global.sharedInstances.enabled and global.sharedInstances.apiKeys to true, or first delete the keys that `kubectl get apikeys --all-namespaces` lists" .metadata.namespace .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
