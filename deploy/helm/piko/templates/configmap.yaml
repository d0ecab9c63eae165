apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "piko.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
data:
  server.yaml: |
    # piko server
    {{- include "piko.config" . | nindent 4 }}
  # A lone node would wait for its own old address, which DNS still gives after the pod is replaced.
  # Pods read this as a variable when they start, so a change of replicaCount replaces none of them.
  wait-for-silent: {{ or .Values.autoscaling.enabled (ne (int .Values.replicaCount) 1) | quote }}
