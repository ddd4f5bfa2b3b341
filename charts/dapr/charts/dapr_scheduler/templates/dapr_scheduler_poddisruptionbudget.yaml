{{- include "trilby.normalizeValues" . -}}
{{- if .Values.global.scheduler.enabled }}
{{- /* A replica whose store is full is unready, but still holds the jobs. */}}
{{- $inMemory := and .Values.etcdEmbed .Values.cluster.inMemoryStorage }}
{{ include "trilby.disruptionBudget" (dict "root" . "name" "dapr-scheduler-server-disruption-budget" "app" "dapr-scheduler-server" "always" true "holdsOnlyCopy" $inMemory) }}
{{- end }}
