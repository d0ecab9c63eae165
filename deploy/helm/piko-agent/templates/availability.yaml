{{- if .Values.podDisruptionBudget.enabled }}
{{ include "piko.disruptionBudget" . }}
{{- end }}
