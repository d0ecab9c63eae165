{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "piko.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
    {{- with .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "piko.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.podMonitor.interval }}
      relabelings:
        # The operator sets this label to the port name, which would hide Piko's endpoint label.
        - action: labeldrop
          regex: endpoint
{{- end }}
