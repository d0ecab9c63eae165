{{- if and .Values.clusterSecret.enabled (not .Values.clusterSecret.existingSecret) }}
{{- $name := printf "%s-cluster" (include "piko.fullname" .) }}
{{- $known := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
  annotations:
    # Nodes with another secret could not join those that run.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
type: Opaque
data:
  {{- if $known }}
  cluster-secret: {{ index $known.data "cluster-secret" }}
  {{- else }}
  # Each `helm template` makes a new value, which would split a running cluster. With it, and with
  # Argo CD, set clusterSecret.existingSecret.
  cluster-secret: {{ randAlphaNum 48 | b64enc }}
  {{- end }}
{{- end }}
