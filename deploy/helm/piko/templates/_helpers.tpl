{{- define "piko.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "piko.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 50 | trimSuffix "-" -}}
{{- else if contains (include "piko.name" .) .Release.Name -}}
{{- .Release.Name | trunc 50 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (include "piko.name" .) | trunc 50 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "piko.selector" -}}
app.kubernetes.io/name: {{ include "piko.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "piko.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{ include "piko.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "piko.image" -}}
{{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) }}
{{- end -}}

{{- define "piko.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{ default (include "piko.fullname" .) .Values.serviceAccount.name }}
{{- else -}}
{{ default "default" .Values.serviceAccount.name }}
{{- end -}}
{{- end -}}

{{/* Seconds of a duration such as 1m30s, rounded up. */}}
{{- define "piko.seconds" -}}
{{- $text := toString . -}}
{{- $form := "^(?:([0-9.]+)h)?(?:([0-9.]+)m)?(?:([0-9.]+)s)?(?:([0-9.]+)ms)?$" -}}
{{- if eq $text "0" -}}0{{- else -}}
{{- if not (regexMatch $form $text) }}{{ fail (printf "%s is no duration" $text) }}{{ end -}}
{{- $hours := regexReplaceAll $form $text "${1}" | default "0" | float64 -}}
{{- $minutes := regexReplaceAll $form $text "${2}" | default "0" | float64 -}}
{{- $seconds := regexReplaceAll $form $text "${3}" | default "0" | float64 -}}
{{- $milliseconds := regexReplaceAll $form $text "${4}" | default "0" | float64 -}}
{{- addf (mulf $hours 3600) (mulf $minutes 60) $seconds (divf $milliseconds 1000) | ceil | int -}}
{{- end -}}
{{- end -}}

{{/* The settings of a node: what a cluster on Kubernetes needs, and then what the values say. */}}
{{- define "piko.config" -}}
{{- $own := dict
  "cluster" (dict
    "join" (list (printf "%s-nodes" (include "piko.fullname" .)))
    "abort_if_join_fails" false
    "gossip" (dict "bind_addr" (printf ":%d" (int .Values.server.gossipPort))))
  "proxy" (dict "bind_addr" (printf ":%d" (int .Values.server.proxyPort)))
  "upstream" (dict
    "bind_addr" (printf ":%d" (int .Values.server.upstreamPort))
    "rebalance" (dict "threshold" 0.2))
  "admin" (dict "bind_addr" (printf ":%d" (int .Values.server.adminPort)))
  "shutdown" (dict "delay" "10s")
  "grace_period" "1m"
-}}
{{- if .Values.clusterSecret.enabled -}}
{{- $_ := set $own.cluster "secret_file" "/etc/piko/cluster/cluster-secret" -}}
{{- end -}}
{{- if .Values.state.urlSecret -}}
{{- $_ := set $own "state_url_file" "/etc/piko/database/url" -}}
{{- end -}}
{{- range $port := list "proxy" "upstream" "admin" -}}
{{- if index $.Values.tls (printf "%sSecret" $port) -}}
{{- $folder := printf "/etc/piko/tls/%s" $port -}}
{{- $_ := set (index $own $port) "tls" (dict "cert" (printf "%s/tls.crt" $folder) "key" (printf "%s/tls.key" $folder)) -}}
{{- end -}}
{{- end -}}
{{- toYaml (mergeOverwrite $own (deepCopy .Values.config)) -}}
{{- end -}}

{{/* Seconds until a pod is killed; misuse does not render. */}}
{{- define "piko.terminationGrace" -}}
{{- $config := fromYaml (include "piko.config" .) -}}
{{- $grace := include "piko.seconds" $config.grace_period | int -}}
{{- $delay := include "piko.seconds" $config.shutdown.delay | int -}}
{{- if gt (mul 2 $delay) $grace -}}
{{- fail (printf "config.shutdown.delay (%s) is more than half of config.grace_period (%s)" $config.shutdown.delay $config.grace_period) -}}
{{- end -}}
{{- $needed := add $grace 10 -}}
{{- $given := .Values.terminationGracePeriodSeconds -}}
{{- if kindIs "invalid" $given -}}
{{- $needed -}}
{{- else if lt (int $given) (int $needed) -}}
{{- fail (printf "terminationGracePeriodSeconds (%d) is less than config.grace_period and ten seconds (%d): pods would be killed with requests in flight" (int $given) (int $needed)) -}}
{{- else -}}
{{- int $given -}}
{{- end -}}
{{- end -}}

{{/* Restricted pods: https://kubernetes.io/docs/concepts/security/pod-security-standards/ */}}
{{- define "piko.podSecurity" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{- define "piko.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
runAsNonRoot: true
capabilities:
  drop: [ALL]
seccompProfile:
  type: RuntimeDefault
{{- end -}}
