{{- /* Combinations that the schema can't name, and what an upgrade would take away. Renders nothing. */}}
{{- $actors := .Values.global.actors }}
{{- $sidecar := .Values.dapr_sidecar_injector }}
{{- if and $actors.enabled (ne $actors.serviceName "placement") (not $actors.serviceAddress) }}
{{- fail (printf "global.actors.serviceName is %q: set global.actors.serviceAddress to that service's name:port" $actors.serviceName) }}
{{- end }}
{{- if and .Values.global.reminders.serviceName (not .Values.global.reminders.serviceAddress) }}
{{- fail (printf "global.reminders.serviceName is %q: set global.reminders.serviceAddress to that service's name:port" .Values.global.reminders.serviceName) }}
{{- end }}
{{- /* Absent in values that an older release left behind (--reuse-values). */}}
{{- if dig "scheduler" "placement" "enabled" false .Values.global }}
{{- fail "global.scheduler.placement.enabled is true: this chart brings its own placement service, which sidecars prefer to one in the scheduler; set it to false (docs/guides/migrate.md says in which order)" }}
{{- end }}
{{- if hasKey $sidecar.sidecarDefaults "trilby.dev/mode" }}
{{- fail "dapr_sidecar_injector.sidecarDefaults has trilby.dev/mode: say it in global.sharedInstances.defaultMode" }}
{{- end }}
{{- if not (kindIs "invalid" $sidecar.sidecarRunAsUser) }}
{{- $user := $sidecar.sidecarRunAsUser | int64 }}
{{- if and $sidecar.sidecarRunAsNonRoot (le $user 0) }}
{{- fail (printf "dapr_sidecar_injector.sidecarRunAsUser is %d, but sidecarRunAsNonRoot is true: give a user above 0" $user) }}
{{- end }}
{{- if and (not $sidecar.sidecarRunAsNonRoot) (ne $user 0) }}
{{- fail (printf "dapr_sidecar_injector.sidecarRunAsUser is %d, but sidecarRunAsNonRoot is false: remove one of them" $user) }}
{{- end }}
{{- end }}
