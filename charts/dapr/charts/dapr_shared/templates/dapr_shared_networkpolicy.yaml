{{- include "trilby.normalizeValues" . -}}
{{- if include "trilby.runsSharedInstances" . }}
{{ include "trilby.networkPolicy" (dict "root" . "app" "dapr-shared-instances") }}
{{- end }}
