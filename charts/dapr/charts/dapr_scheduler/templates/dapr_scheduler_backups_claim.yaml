{{- include "trilby.normalizeValues" . -}}
{{- if and (include "scheduler.hasBackups" .) (not .Values.backups.existingClaim) }}
{{- /* The annotation records a class that the values have set, because Helm cannot remove it again.
A default class that Kubernetes has set stays out of the manifest for the same reason. */}}
{{- $recordedClass := include "trilby.existingBackupClaim" . | fromJson | dig "metadata" "annotations" "trilby.dev/storage-class" "" }}
{{- $class := .Values.backups.storageClassName | default $recordedClass }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: dapr-scheduler-backups
  namespace: {{ .Release.Namespace }}
  labels:
    app: dapr-scheduler-backups
    {{- include "trilby.labels" . | nindent 4 }}
  # The backups must outlive the release. A later release with the same name adopts the claim.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    {{- with $class }}
    trilby.dev/storage-class: {{ . | quote }}
    {{- end }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $class }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ include "trilby.backupClaimSize" . }}
{{- end }}
