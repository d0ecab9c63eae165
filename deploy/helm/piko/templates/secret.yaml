{{- if and .Values.clusterSecret.enabled (not .Values.clusterSecret.existingSecret) }}
{{- $name := printf "%s-cluster" (include "piko.fullname" .) }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
  annotations:
    # Keep the Secret: nodes with a different one could not join the running cluster.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
type: Opaque
data:
  {{- if $existing }}
  cluster-secret: {{ index $existing.data "cluster-secret" }}
  {{- else }}
  # `helm template` generates a new value on every run, so new pods could not join the cluster. With
  # `helm template` or Argo CD, set clusterSecret.existingSecret.
  cluster-secret: {{ randAlphaNum 48 | b64enc }}
  {{- end }}
{{- end }}
