{{- if and .Values.alerts.enabled .Values.global.scheduler.enabled }}
{{ include "trilby.rule" (dict "root" . "app" "dapr-scheduler-server") }}
spec:
  groups:
    - name: dapr-scheduler-server
      rules:
        - alert: DaprSchedulerHasNoQuorum
          expr: sum(etcd_server_has_leader and on (instance) dapr_scheduler_sidecars_connected) < {{ div (include "scheduler.replicas" .) 2 | add1 }} or absent(dapr_scheduler_sidecars_connected)
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: The scheduler delivers nothing
            description: Jobs, reminders and workflows wait. See whether a majority of its pods is ready, and what their logs say of etcd.
        - alert: DaprJobsNotDelivered
          expr: sum by (job_namespace, target) (trilby_scheduler_jobs{state=~"overdue|undeliverable"}) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"{{ $value }} jobs or reminders of {{ $labels.job_namespace }}/{{ $labels.target }} are not delivered"` }}
            description: The app answers too slowly, or none of its sidecars is connected. If it is gone for good, delete its jobs.
{{- end }}
