{{- include "trilby.normalizeValues" . -}}
{{- if and (include "scheduler.hasBackups" .) (not .Values.backups.existingClaim) }}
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
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backups.storageClassName }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.backups.storageSize }}
{{- end }}
