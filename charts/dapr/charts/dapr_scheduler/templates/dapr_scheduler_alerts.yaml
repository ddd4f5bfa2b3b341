{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.alerts.enabled .Values.global.scheduler.enabled }}
{{ include "trilby.prometheusRuleHeader" (dict "root" . "app" "dapr-scheduler-server") }}
spec:
  groups:
    - name: dapr-scheduler-server
      rules:
        - alert: DaprSchedulerHasNoQuorum
          expr: sum(etcd_server_has_leader and on (instance) dapr_scheduler_sidecars_connected) < {{ div (include "scheduler.replicas" .) 2 | add1 }} or absent(dapr_scheduler_sidecars_connected)
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: The Dapr scheduler has no quorum and cannot deliver jobs
            description: Jobs, reminders and workflows are blocked. Check that a majority of the scheduler pods is ready, and look for etcd errors in their logs.
        - alert: DaprJobsNotDelivered
          expr: sum by (job_namespace, target) (trilby_scheduler_jobs{state=~"overdue|undeliverable"}) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"{{ $value }} jobs or reminders of {{ $labels.job_namespace }}/{{ $labels.target }} are not being delivered"` }}
            description: The app responds too slowly, or none of its sidecars is connected to the scheduler. If the app was removed permanently, delete its jobs.
{{- end }}
