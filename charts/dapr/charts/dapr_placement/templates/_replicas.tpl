{{- /* Returns the number of placement replicas: replicaCount if set, otherwise 3. Even counts are
rejected, because they tolerate no more failures than one replica fewer. */}}
{{- define "placement.replicas" -}}
{{- $replicas := 3 }}
{{- if not (kindIs "invalid" .Values.replicaCount) }}{{ $replicas = int .Values.replicaCount }}{{ end }}
{{- if .Values.scaleZero }}{{ $replicas = 0 }}{{ end }}
{{- if and (gt (int $replicas) 1) (eq (mod $replicas 2) 0) }}
{{- fail (printf "dapr_placement.replicaCount is %d, but leader election needs a majority of the replicas: use an odd number such as 3" (int $replicas)) }}
{{- end }}
{{- $replicas }}
{{- end }}

{{- /* Returns all placement replicas as a comma-separated list of name=host:port. */}}
{{- define "placement.peers" -}}
{{- $peers := list }}
{{- range $number := until (include "placement.replicas" . | int) }}
{{- $name := printf "dapr-placement-server-%d" $number }}
{{- $peers = append $peers (printf "%s=%s.dapr-placement-server.%s.svc%s:%v" $name $name $.Release.Namespace $.Values.global.dnsSuffix $.Values.ports.raftRPCPort) }}
{{- end }}
{{- join "," $peers }}
{{- end }}
