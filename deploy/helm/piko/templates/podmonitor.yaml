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
    - port: admin
      path: /metrics
      interval: {{ .Values.podMonitor.interval }}
      relabelings:
        # The operator sets this label to the port name, which would hide Piko's endpoint label.
        - action: labeldrop
          regex: endpoint
      {{- with dig "token" "existingSecret" "" .Values.podMonitor }}
      authorization:
        type: Bearer
        credentials:
          name: {{ . }}
          key: {{ $.Values.podMonitor.token.key | default "token" }}
      {{- end }}
      {{- if .Values.tls.adminSecret }}
      scheme: https
      tlsConfig:
        insecureSkipVerify: true
      {{- end }}
{{- end }}
