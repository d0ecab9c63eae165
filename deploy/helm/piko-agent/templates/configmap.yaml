{{- $configFile := dict "root" . "name" "agent.yaml" "text" (include "piko-agent.config" .) -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "piko.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
data:
  agent.yaml: |
    # piko agent start
    {{- include "piko.sharedConfig" $configFile | nindent 4 }}
{{- include "piko.revisionConfigMap" $configFile }}
---
# Limits the allowlists of pods from earlier revisions, so that removing an entry takes effect
# even while a rollout is stuck.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "piko.fullname" . }}-allow-limit
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
data:
  allow-limit.yaml: |
    {{- dict "listeners" (include "piko-agent.allowlists" . | fromJsonArray) | toYaml | nindent 4 }}
