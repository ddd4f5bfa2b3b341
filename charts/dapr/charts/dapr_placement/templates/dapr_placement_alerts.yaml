{{- include "trilby.normalizeValues" . -}}
{{- if and .Values.alerts.enabled .Values.global.actors.enabled (eq .Values.global.actors.serviceName "placement") }}
{{ include "trilby.prometheusRuleHeader" (dict "root" . "app" "dapr-placement-server") }}
spec:
  groups:
    - name: dapr-placement-server
      rules:
        {{- include "trilby.serviceDownAlert" (dict "root" . "app" "dapr-placement-server") | nindent 8 }}
        - alert: DaprPlacementHasNoLeader
          expr: sum(dapr_placement_leader_status) < 1 or absent(dapr_placement_leader_status)
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: Dapr placement has no leader
            description: Actor calls are blocked. Check that a majority of the placement replicas is running and that they can reach each other on port 8201.
            {{ include "trilby.runbook" "DaprPlacementHasNoLeader" }}
        - alert: DaprPlacementTableNearLimit
          expr: max by (host_namespace) (dapr_placement_table_size_bytes) > 3 * 1024 * 1024
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ `"The placement table of namespace {{ $labels.host_namespace }} is near its size limit"` }}
            description: Sidecars reject a placement table larger than 4 MiB. Spread the actor hosts across more namespaces, or lower dapr_placement.replicationFactor.
            {{ include "trilby.runbook" "DaprPlacementTableNearLimit" }}
{{- end }}
