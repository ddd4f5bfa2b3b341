{{- include "trilby.normalizeValues" . -}}
{{- if .Values.alerts.enabled }}
{{ include "trilby.prometheusRuleHeader" (dict "root" . "app" "dapr-sentry") }}
spec:
  groups:
    - name: dapr-sentry
      rules:
        {{- include "trilby.serviceDownAlert" (dict "root" . "app" "dapr-sentry") | nindent 8 }}
        - alert: DaprCaExpiring
          expr: min(trilby_sentry_chain_expiry_timestamp) - time() < 7 * 86400
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: The Dapr CA expires within 7 days
            description: Sentry cannot issue certificates after the CA expires. Check the Events of the dapr-trust-bundle ConfigMap, and see docs/guides/manage-ca.md.
            {{ include "trilby.runbook" "DaprCaExpiring" }}
        - alert: DaprSidecarTrustAnchorsExpiring
          expr: max by (within) (trilby_sentry_sidecars_with_expiring_trust_anchors{within=~"Within7Days|Expired"}) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ `"{{ $value }} sidecars trust only expiring or expired root certificates ({{ $labels.within }})"` }}
            description: Restart the affected pods. They have the condition trilby.dev/TrustAnchorsExpiring.
            {{ include "trilby.runbook" "DaprSidecarTrustAnchorsExpiring" }}
        - alert: DaprSigningFailing
          expr: sum by (reason) (rate(dapr_sentry_cert_sign_failure_total[5m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"Sentry is failing to issue certificates ({{ $labels.reason }})"` }}
            description: New sidecars may fail to start. Check sentry's log to see which clients are affected.
            {{ include "trilby.runbook" "DaprSigningFailing" }}
{{- end }}
