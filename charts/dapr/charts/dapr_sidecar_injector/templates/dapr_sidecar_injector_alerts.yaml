{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.enabled .Values.alerts.enabled }}
{{ include "trilby.prometheusRuleHeader" (dict "root" . "app" "dapr-sidecar-injector") }}
spec:
  groups:
    - name: dapr-sidecar-injector
      rules:
        {{- include "trilby.serviceDownAlert" (dict "root" . "app" "dapr-sidecar-injector") | nindent 8 }}
        - alert: DaprPodsWithoutSidecar
          expr: sum by (reason) (increase(dapr_injector_sidecar_injection_failed_total[10m])) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ `"Pods that requested a Dapr sidecar did not get one ({{ $labels.reason }})"` }}
            description: To find the cause, look for FailedCreate Events on the owners of the pods, and read the injector's log.
            {{ include "trilby.runbook" "DaprPodsWithoutSidecar" }}
{{- end }}
