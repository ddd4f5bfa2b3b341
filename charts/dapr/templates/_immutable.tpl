{{- /* Helm applies one object at a time, so an upgrade that changes an immutable field would stop
halfway. These templates keep the existing value, or fail before Helm changes anything. They read
the cluster, so `helm template` renders the values as they are. */}}

{{- /* Returns the volume claim templates of an existing StatefulSet as JSON, or an empty string if
there are none. Takes (list root name). The templates include their defaulted fields, so that
server-side apply has no conflict with another manager of the list. */}}
{{- define "trilby.existingClaimTemplates" -}}
{{- $set := lookup "apps/v1" "StatefulSet" (index . 0).Release.Namespace (index . 1) }}
{{- with dig "spec" "volumeClaimTemplates" list $set }}{{ toJson . }}{{ end }}
{{- end }}

{{- /* Returns the size and the class in the scheduler's existing volume claim template as JSON, or
an empty string if there is no such template. */}}
{{- define "trilby.existingSchedulerStorage" -}}
{{- range include "trilby.existingClaimTemplates" (list . "dapr-scheduler-server") | default "[]" | fromJsonArray }}
{{- if eq .metadata.name "dapr-scheduler-data-dir" }}
{{- dict "size" .spec.resources.requests.storage "class" (.spec.storageClassName | default "") | toJson }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Returns the existing PVC for backups as JSON, or an empty object if it does not exist or the
chart does not render it. Takes the scheduler's chart. */}}
{{- define "trilby.existingBackupClaim" -}}
{{- if and (include "scheduler.hasBackups" .) (not .Values.backups.existingClaim) }}
{{- lookup "v1" "PersistentVolumeClaim" .Release.Namespace "dapr-scheduler-backups" | toJson }}
{{- else }}{}{{ end }}
{{- end }}

{{- /* Returns the size of the PVC for backups, which cannot shrink. Takes the scheduler's chart. */}}
{{- define "trilby.backupClaimSize" -}}
{{- $size := .Values.backups.storageSize }}
{{- $existing := include "trilby.existingBackupClaim" . | fromJson | dig "spec" "resources" "requests" "storage" "0" }}
{{- ternary $existing $size (gt (include "trilby.bytes" $existing | int64) (include "trilby.bytes" $size | int64)) }}
{{- end }}

{{- /* Converts a Kubernetes quantity, such as 16Gi, to bytes. */}}
{{- define "trilby.bytes" -}}
{{- $unit := regexFind "[kKMGTPE]i?$" (toString .) }}
{{- $powers := dict "k" 1 "K" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6 }}
{{- $bytes := toString . | trimSuffix $unit | float64 }}
{{- range until (get $powers (trimSuffix "i" $unit) | default 0) }}
{{- $bytes = mulf $bytes (ternary 1024 1000 (hasSuffix "i" $unit)) }}
{{- end }}
{{- int64 $bytes }}
{{- end }}

{{- /* Fails if the values ask for a change that Kubernetes would reject, and the chart cannot keep
the existing value without defeating the purpose of that change. Takes the parent chart. */}}
{{- define "trilby.refuseImmutableChanges" -}}
{{- include "trilby.refuseSchedulerStorageChange" .Subcharts.dapr_scheduler }}
{{- include "trilby.refuseBackupClaimChange" .Subcharts.dapr_scheduler }}
{{- include "trilby.refuseIPFamilyChange" . }}
{{- end }}

{{- define "trilby.refuseSchedulerStorageChange" -}}
{{- $usesEtcd := and .Values.global.scheduler.enabled (not .Values.postgres.secretName) }}
{{- if and $usesEtcd (lookup "apps/v1" "StatefulSet" .Release.Namespace "dapr-scheduler-server") }}
{{- $existing := include "trilby.existingSchedulerStorage" . | default "{}" | fromJson }}
{{- $values := .Values.cluster }}
{{- if ne $values.inMemoryStorage (empty $existing) }}
{{- fail (printf "dapr_scheduler.cluster.inMemoryStorage would change spec.volumeClaimTemplates of the StatefulSet dapr-scheduler-server, which Kubernetes does not allow: set the value to %t, or follow \"Change the StorageClass or the storage type\" in docs/guides/scheduler-operations.md" (empty $existing)) }}
{{- end }}
{{- if and $existing $values.storageClassName (ne $values.storageClassName $existing.class) }}
{{- fail (printf "dapr_scheduler.cluster.storageClassName would change spec.volumeClaimTemplates of the StatefulSet dapr-scheduler-server, which Kubernetes does not allow: set the value to %q, or follow \"Change the StorageClass or the storage type\" in docs/guides/scheduler-operations.md" $existing.class) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "trilby.refuseBackupClaimChange" -}}
{{- $values := .Values.backups }}
{{- with include "trilby.existingBackupClaim" . | fromJson }}
{{- $class := .spec.storageClassName | default "" }}
{{- if and (hasKey .spec "storageClassName") $values.storageClassName (ne $values.storageClassName $class) }}
{{- fail (printf "dapr_scheduler.backups.storageClassName would change spec.storageClassName of the PVC dapr-scheduler-backups, which Kubernetes does not allow: set the value to %q, or create another PVC and name it in dapr_scheduler.backups.existingClaim" $class) }}
{{- end }}
{{- $size := .spec.resources.requests.storage }}
{{- if gt (include "trilby.bytes" $values.storageSize | int64) (include "trilby.bytes" $size | int64) }}
{{- $isBound := eq (dig "status" "phase" "" .) "Bound" }}
{{- if not (and $isBound $class (lookup "storage.k8s.io/v1" "StorageClass" "" $class).allowVolumeExpansion) }}
{{- fail (printf "dapr_scheduler.backups.storageSize would increase spec.resources.requests.storage of the PVC dapr-scheduler-backups, which Kubernetes allows only if the PVC is bound and its StorageClass has allowVolumeExpansion: set the value to %s, or create another PVC and name it in dapr_scheduler.backups.existingClaim" $size) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A headless Service has no cluster IP, so its first IP family can change. */}}
{{- define "trilby.refuseIPFamilyChange" -}}
{{- with first .Values.global.ipFamilies }}
{{- $family := . }}
{{- range (lookup "v1" "Service" $.Release.Namespace "").items }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" . }}
{{- $isOwned := and (eq $release $.Release.Name) (hasPrefix "dapr-" .metadata.name) }}
{{- $dropsSecond := lt (len $.Values.global.ipFamilies) (len (.spec.ipFamilies | default list)) }}
{{- if and $isOwned $dropsSecond (hasSuffix "DualStack" $.Values.global.ipFamilyPolicy) }}
{{- fail (printf "global.ipFamilies would remove the second entry in spec.ipFamilies of the Service %s, which Kubernetes allows only for a single stack: set global.ipFamilyPolicy to SingleStack" .metadata.name) }}
{{- end }}
{{- $existing := first (.spec.ipFamilies | default (list $family)) }}
{{- if and $isOwned (ne .spec.clusterIP "None") (ne $existing $family) }}
{{- fail (printf "global.ipFamilies would change the first entry in spec.ipFamilies of the Service %s, which Kubernetes does not allow: list %s first, or delete the control plane's Services immediately before the upgrade" .metadata.name $existing) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Renders a note for each volume setting that the chart has kept in spite of the values. Takes
the parent chart. */}}
{{- define "trilby.keptVolumeNotes" -}}
{{- $scheduler := .Subcharts.dapr_scheduler }}
{{- $values := $scheduler.Values }}
{{- with and .Values.global.scheduler.enabled (include "trilby.existingSchedulerStorage" . | default "{}" | fromJson) }}
{{- if ne (include "trilby.bytes" .size) (include "trilby.bytes" $values.cluster.storageSize) }}

WARNING: The StatefulSet dapr-scheduler-server keeps requesting {{ .size }} for each volume, although
dapr_scheduler.cluster.storageSize is {{ $values.cluster.storageSize }}. Set the value to {{ .size }}, or follow
"Enlarge the volumes" in docs/guides/scheduler-operations.md.
{{- end }}
{{- if and .class (not $values.cluster.storageClassName) }}

NOTE: The StatefulSet dapr-scheduler-server keeps the StorageClass {{ .class }}. Add
dapr_scheduler.cluster.storageClassName={{ .class }} to your values.
{{- end }}
{{- end }}
{{- $size := include "trilby.backupClaimSize" $scheduler }}
{{- if ne $size (toString $values.backups.storageSize) }}

NOTE: The PVC dapr-scheduler-backups keeps its size of {{ $size }}, because a volume cannot shrink. Add
dapr_scheduler.backups.storageSize={{ $size }} to your values.
{{- end }}
{{- if include "trilby.existingClaimTemplates" (list . "dapr-placement-server") }}

NOTE: The StatefulSet dapr-placement-server keeps the volumes that Dapr's chart requested, but does
not use them. See "Remove placement's volumes" in docs/guides/migrate.md.
{{- end }}
{{- end }}
