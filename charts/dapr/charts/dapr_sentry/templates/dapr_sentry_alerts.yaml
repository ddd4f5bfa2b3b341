{{- if .Values.alerts.enabled }}
{{ include "trilby.rule" (dict "root" . "app" "dapr-sentry") }}
spec:
  groups:
    - name: dapr-sentry
      rules:
        - alert: DaprCaExpiring
          expr: min(trilby_sentry_chain_expiry_timestamp) - time() < 7 * 86400
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: The authority that signs all certificates ends within a week
            description: Nothing is signed past its end. See docs/concepts/certificates.md, and the Events of ConfigMap dapr-trust-bundle.
        - alert: DaprSidecarTrustAnchorsExpiring
          expr: max by (within) (trilby_sentry_sidecars_with_expiring_trust_anchors{within=~"Within7Days|Expired"}) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ `"{{ $value }} sidecars know no root that lasts ({{ $labels.within }})"` }}
            description: Their pods have the condition trilby.dev/TrustAnchorsExpiring. Restart them.
        - alert: DaprSigningFailing
          expr: sum by (reason) (rate(dapr_sentry_cert_sign_failure_total[5m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"Sentry refuses certificates ({{ $labels.reason }})"` }}
            description: New sidecars may not start. Sentry's log names the callers.
{{- end }}
