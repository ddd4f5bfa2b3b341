{{- if .Values.alerts.enabled }}
{{ include "trilby.rule" (dict "root" . "app" "dapr-operator") }}
spec:
  groups:
    - name: dapr-operator
      rules:
        - alert: DaprServiceUpdatedRepeatedly
          expr: sum by (app_id) (increase(dapr_operator_service_updated_total[10m])) > 60
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"The Service of app {{ $labels.app_id }} is changed again and again"` }}
            description: Something else writes to it. See the managedFields of the Service.
{{- end }}
