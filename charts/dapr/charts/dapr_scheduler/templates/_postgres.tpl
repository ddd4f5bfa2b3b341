{{- /* Returns the job store that the scheduler's values select: etcd or postgresql. Objects have the
label or annotation trilby.dev/job-store only with postgresql. */}}
{{- define "scheduler.store" -}}
{{- if .postgres.secretName }}postgresql{{ else }}etcd{{ end }}
{{- end }}

{{- define "scheduler.postgresArgs" -}}
- --postgres-url-file=/var/run/secrets/dapr.io/postgres/url
{{- if .caSecretName }}
- --postgres-ca-file=/var/run/secrets/dapr.io/postgres/ca.crt
{{- end }}
- --postgres-watermark-config-map=dapr-scheduler-watermark
{{- with int64 .acceptDataLoss }}
- --postgres-accept-data-loss={{ . }}
{{- end }}
{{- end }}

{{- /* Renders the volume with the connection URL and the CA. It has only these two keys, because the
Secret of a CA often holds its private key too. The kubelet updates the files if a Secret changes. */}}
{{- define "scheduler.postgresVolume" -}}
- name: postgres
  projected:
    sources:
      - secret:
          name: {{ .secretName | quote }}
          items: [{key: {{ .urlKey | quote }}, path: url}]
      {{- if .caSecretName }}
      - secret:
          name: {{ .caSecretName | quote }}
          items: [{key: {{ .caKey | quote }}, path: ca.crt}]
      {{- end }}
{{- end }}
