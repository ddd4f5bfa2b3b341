{{- /* Includes a template on a new, indented line. Unlike `include | nindent`, it leaves no blank
line if the template renders nothing. Takes (list name argument indentation). */}}
{{- define "trilby.includeIndented" -}}
{{- with include (index . 0) (index . 1) | trim }}{{ . | nindent (index $ 2) }}{{ end }}
{{- end }}
