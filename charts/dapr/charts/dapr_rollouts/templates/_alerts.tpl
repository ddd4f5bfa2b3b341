{{- define "rollouts.alerts" -}}
{{- if .root.Values.alerts.enabled -}}
{{ include "trilby.prometheusRuleHeader" (dict "root" .root "app" "dapr-sidecar-rollouts") }}
spec:
  groups:
    - name: dapr-sidecar-rollouts
      rules:
        {{- include "trilby.serviceDownAlert" (dict "root" .root "app" "dapr-sidecar-rollouts") | nindent 8 }}
        - alert: DaprSidecarRolloutHalted
          expr: max by (namespace) (trilby_rollout_halted) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: The rollout of Dapr sidecars has halted
            description: The remaining workloads keep their image. To find the cause, run `trilby rollout status`.
            {{ include "trilby.runbook" "DaprSidecarRolloutHalted" }}
        - alert: DaprSidecarRolloutNotFinishing
          expr: max by (namespace) (trilby_rollout_unfinished) > 0
          for: 12h
          labels: {severity: warning}
          annotations:
            summary: The rollout of Dapr sidecars has not finished within 12 hours
            description: New workloads and Jobs still get the previous image. To see what the rollout waits for, run `trilby rollout status`.
            {{ include "trilby.runbook" "DaprSidecarRolloutNotFinishing" }}
        - alert: DaprSidecarRolloutBlocksRenewal
          expr: max by (namespace) (trilby_rollout_expiring_workloads) > 0
          for: 1h
          labels: {severity: critical}
          annotations:
            summary: {{ `"The sidecar rollout lets the root certificates of {{ $value }} workloads expire"` }}
            description: These sidecars lose all connections when their root certificates expire. Run `trilby rollout status`, and then `trilby rollout resume`.
            {{ include "trilby.runbook" "DaprSidecarRolloutBlocksRenewal" }}
{{- end }}
{{- end }}
