{{- /* Returns the members of the embedded etcd cluster as a comma-separated list of name=URL. The
peer port is always 2380. */}}
{{- define "scheduler.peers" -}}
{{- $peers := list }}
{{- range $number := until (int .Values.replicaCount) }}
{{- $name := printf "dapr-scheduler-server-%d" $number }}
{{- $peers = append $peers (printf "%s=https://%s.dapr-scheduler-server.%s.svc%s:2380" $name $name $.Release.Namespace $.Values.global.dnsSuffix) }}
{{- end }}
{{- join "," $peers }}
{{- end }}

{{- /* Renders the arguments for connecting to an external etcd. */}}
{{- define "scheduler.clientArgs" -}}
- --etcd-embed={{ .etcdEmbed }}
{{- with .etcdClientEndpoints }}
- --etcd-client-endpoints
- {{ join "," . | quote }}
{{- end }}
{{- with .etcdClientUsername }}
- --etcd-client-username
- {{ . | quote }}
{{- end }}
{{- /* Dapr's integration suite requires the password to be passed as an argument. */}}
{{- if and .etcdClientPassword (not .etcdClientPasswordSecret) }}
- --etcd-client-password
- {{ .etcdClientPassword | quote }}
{{- end }}
{{- if .etcdClientTLSSecret }}
- --etcd-client-ca-file=/var/run/secrets/dapr.io/etcd/ca.crt
- --etcd-client-cert-file=/var/run/secrets/dapr.io/etcd/tls.crt
- --etcd-client-key-file=/var/run/secrets/dapr.io/etcd/tls.key
{{- end }}
{{- end }}

{{- /* Renders the environment variable that reads the etcd password from a Secret. This is safer
than an argument, which every user who can read pods can see. */}}
{{- define "scheduler.passwordEnv" -}}
{{- with .etcdClientPasswordSecret }}
- name: ETCD_CLIENT_PASSWORD
  valueFrom:
    secretKeyRef:
      name: {{ . | quote }}
      key: password
{{- end }}
{{- end }}

{{- /* Renders all arguments for the etcd store. Takes the scheduler's chart. */}}
{{- define "scheduler.etcdArgs" -}}
- --etcd-initial-cluster
- {{ include "scheduler.peers" . | quote }}
{{ include "scheduler.clientArgs" .Values }}
- --etcd-client-port
- "2379"
- --etcd-data-dir={{ .Values.cluster.etcdDataDirPath }}/{{ .Release.Namespace }}/$(SCHEDULER_ID)
- --etcd-stateful-set=dapr-scheduler-server
{{ include "scheduler.etcdTuningArgs" .Values }}
{{- end }}

{{- define "scheduler.etcdTuningArgs" -}}
- --etcd-space-quota={{ .etcdSpaceQuota }}
- --etcd-compaction-mode={{ .etcdCompactionMode }}
- --etcd-compaction-retention={{ .etcdCompactionRetention }}
- --etcd-snapshot-count={{ .etcdSnapshotCount | int64 }}
- --etcd-max-snapshots={{ .etcdMaxSnapshots | int64 }}
- --etcd-max-wals={{ .etcdMaxWals | int64 }}
- --etcd-backend-batch-limit={{ .etcdBackendBatchLimit | int64 }}
- --etcd-backend-batch-interval={{ .etcdBackendBatchInterval }}
- --etcd-max-txn-ops={{ .etcdMaxTxnOps | int64 }}
- --etcd-experimental-bootstrap-defrag-threshold-megabytes={{ .etcdDefragThresholdMB | int64 }}
- --etcd-initial-election-tick-advance={{ .etcdInitialElectionTickAdvance }}
- --etcd-metrics={{ .etcdMetrics }}
{{- end }}

{{- /* Renders the arguments for the per-namespace limits. */}}
{{- define "scheduler.limitArgs" -}}
- --tenant-limits={{ .tenantLimits.enabled }}
{{- $quota := .tenantLimits.spaceQuota }}
- --namespace-space-quota={{ kindIs "string" $quota | ternary $quota (int64 $quota) }}
{{- end }}
