{{- $configFile := dict "root" . "name" "server.yaml" "text" (include "piko.config" .) -}}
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
    {{- include "piko.sharedConfig" $configFile | nindent 4 }}
  # False for a single node, which would otherwise wait for its own old IP: DNS still returns it
  # after the pod is replaced. Pods read this as an environment variable at startup, so changing
  # replicaCount does not restart them.
  wait-for-silent: {{ or .Values.autoscaling.enabled (ne (int .Values.replicaCount) 1) | quote }}
{{- include "piko.revisionConfigMap" $configFile }}
