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
            summary: A workload failed with the new Dapr sidecar image and was rolled back
            description: The remaining workloads keep their image. To find the cause, run `trilby rollout status`.
            {{ include "trilby.runbook" "DaprSidecarRolloutHalted" }}
{{- end }}
{{- end }}
