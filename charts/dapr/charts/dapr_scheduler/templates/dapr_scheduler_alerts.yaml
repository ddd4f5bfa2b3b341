{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.alerts.enabled .Values.global.scheduler.enabled }}
{{ include "trilby.prometheusRuleHeader" (dict "root" . "app" "dapr-scheduler-server") }}
spec:
  groups:
    - name: dapr-scheduler-server
      rules:
        {{- include "trilby.serviceDownAlert" (dict "root" . "app" "dapr-scheduler-server") | nindent 8 }}
        {{- $store := printf `{namespace=%q, app="dapr-scheduler-server"}` .Release.Namespace }}
        {{- if .Values.postgres.secretName }}
        - alert: DaprSchedulerDatabaseUnavailable
          expr: max by (namespace, pod) (trilby_scheduler_database_available{{ $store }}) == 0
          for: 2m
          labels: {severity: warning}
          annotations:
            summary: {{ `"{{ $labels.pod }} cannot use its PostgreSQL database"` }}
            description: The replica accepts and fires no jobs. Its DatabaseUnavailable Event names the cause and the remedy.
            {{ include "trilby.runbook" "DaprSchedulerDatabaseUnavailable" }}
        - alert: DaprSchedulerHasNoLeader
          expr: absent(trilby_scheduler_leader{{ $store }} == 1)
          for: 1m
          labels: {severity: critical, namespace: {{ quote .Release.Namespace }}}
          annotations:
            summary: The Dapr scheduler has no leader and cannot deliver jobs
            description: Jobs, reminders and workflows are blocked. Check the PostgreSQL database, and the Events of the scheduler pods.
            {{ include "trilby.runbook" "DaprSchedulerHasNoLeader" }}
        - alert: DaprSchedulerLeaderFlapping
          expr: sum by (namespace) (increase(trilby_scheduler_terms_total{{ $store }}[10m])) > 5
          labels: {severity: warning}
          annotations:
            summary: The Dapr scheduler keeps electing a leader
            description: Each election pauses all jobs, and can deliver running jobs again. The Events of the scheduler pods name the cause.
            {{ include "trilby.runbook" "DaprSchedulerLeaderFlapping" }}
        - alert: DaprSchedulerStatementsRejected
          expr: sum by (namespace) (increase(trilby_scheduler_database_rejections_total{{ $store }}[5m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: PostgreSQL keeps rejecting statements of the Dapr scheduler
            description: Some jobs or calls wait for a lock, or are slowed down by a long transaction. The DatabaseStatementRejected Event of the leader names the cause.
            {{ include "trilby.runbook" "DaprSchedulerStatementsRejected" }}
        {{- else }}
        - alert: DaprSchedulerHasNoQuorum
          expr: sum(etcd_server_has_leader and on (instance) dapr_scheduler_sidecars_connected) < {{ div (int .Values.replicaCount) 2 | add1 }} or absent(dapr_scheduler_sidecars_connected)
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: The Dapr scheduler has no quorum and cannot deliver jobs
            description: Jobs, reminders and workflows are blocked. Check that a majority of the scheduler pods is ready, and look for etcd errors in their logs.
            {{ include "trilby.runbook" "DaprSchedulerHasNoQuorum" }}
        {{- $existing := include "trilby.existingSchedulerStorage" . | default "{}" | fromJson }}
        {{- $volume := include "trilby.bytes" ($existing.size | default .Values.cluster.storageSize) }}
        # The scheduler rejects jobs at 80% of its quota, or of the volume without the space for
        # the write-ahead log. No metric has the size of the volume, so the rule uses the requested size.
        # etcd's own quota is 48 MiB above the scheduler's.
        - alert: DaprSchedulerStoreFilling
          expr: |-
            max by (namespace, pod) (
              etcd_mvcc_db_total_size_in_use_in_bytes{{ $store }}
              / (0.8 * clamp_max(etcd_server_quota_backend_bytes{{ $store }} - 48 * 2 ^ 20, scalar(clamp_min(vector({{ $volume }} - 2 ^ 29), {{ $volume }} / 2))))
            ) > 0.8
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"The job store of {{ $labels.pod }} is at {{ $value | humanizePercentage }} of its limit"` }}
            description: At the limit, the scheduler rejects new jobs, reminders and workflows. Delete jobs, enlarge the volume or increase the quota.
            {{ include "trilby.runbook" "DaprSchedulerStoreFilling" }}
        {{- end }}
        - alert: DaprJobsNotDelivered
          expr: sum by (job_namespace, target) (trilby_scheduler_jobs{state=~"overdue|undeliverable"}) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"{{ $value }} jobs or reminders of {{ $labels.job_namespace }}/{{ $labels.target }} are not being delivered"` }}
            description: The app responds too slowly, or none of its sidecars is connected to the scheduler. If the app was removed permanently, delete its jobs.
            {{ include "trilby.runbook" "DaprJobsNotDelivered" }}
        - alert: DaprNamespaceJobsNearQuota
          expr: |-
            max by (job_namespace) (
              trilby_scheduler_namespace_used_bytes{{ $store }}
              / ignoring (job_namespace) group_left trilby_scheduler_namespace_quota_bytes{{ $store }}
            ) > 0.8
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"The jobs of namespace {{ $labels.job_namespace }} take {{ $value | humanizePercentage }} of its quota"` }}
            description: If tenant limits are enabled, the scheduler rejects the namespace's new jobs, reminders and workflows at the quota. Delete jobs or increase the quota.
            {{ include "trilby.runbook" "DaprNamespaceJobsNearQuota" }}
        {{- if .Values.backups.enabled }}
        {{- $backups := printf "{namespace=%q}" .Release.Namespace }}
        # With `absent`, the alert also fires if the pod that takes the backups does not run.
        - alert: DaprSchedulerBackupOverdue
          expr: absent(time() - trilby_scheduler_backup_timestamp_seconds{{ $backups }} < 2 * trilby_scheduler_backup_interval_seconds{{ $backups }})
          for: 15m
          labels: {severity: warning, namespace: {{ quote .Release.Namespace }}}
          annotations:
            summary: The Dapr scheduler has no recent backup
            description: The newest backup is older than twice the interval, or the backup pod is not running. Check the status, Events and logs of the Deployment dapr-scheduler-backups.
            {{ include "trilby.runbook" "DaprSchedulerBackupOverdue" }}
        {{- end }}
{{- end }}
