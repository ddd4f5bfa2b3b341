{{- include "trilby.normalizeValues" . -}}
{{- if .Values.alerts.enabled }}
{{ include "trilby.prometheusRuleHeader" (dict "root" . "app" "dapr-operator") }}
spec:
  groups:
    - name: dapr-operator
      rules:
        {{- include "trilby.serviceDownAlert" (dict "root" . "app" "dapr-operator") | nindent 8 }}
        - alert: DaprServiceUpdatedRepeatedly
          expr: sum by (app_id) (increase(dapr_operator_service_updated_total[10m])) > 60
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"The Dapr Service of app {{ $labels.app_id }} is being updated repeatedly"` }}
            description: Another controller keeps overwriting the operator's changes to the Service. Check the Service's managedFields to identify it.
            {{ include "trilby.runbook" "DaprServiceUpdatedRepeatedly" }}
{{- end }}
