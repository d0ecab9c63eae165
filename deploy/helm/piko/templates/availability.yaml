{{- if .Values.podDisruptionBudget.enabled }}
{{ include "piko.disruptionBudget" . }}
{{- end }}
{{- if .Values.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "piko.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: StatefulSet
    name: {{ include "piko.fullname" . }}
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    # Scale on tunnels, which use memory and file descriptors rather than CPU.
    - type: Pods
      pods:
        metric:
          name: piko_upstreams_connected_upstreams
        target:
          type: AverageValue
          averageValue: {{ .Values.autoscaling.upstreamsPerNode | quote }}
  behavior:
    scaleDown:
      # Scale down slowly, because the tunnels of each removed node must reconnect.
      stabilizationWindowSeconds: 600
      policies:
        - type: Pods
          value: 1
          periodSeconds: 120
{{- end }}
