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
app.kubernetes.io/instance: {{ .Release.Name | quote }}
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

{{/* Seconds of a duration such as 1m30s, rounded up; nothing where a variable gives it. */}}
{{- define "piko.seconds" -}}
{{- $text := toString . -}}
{{- $part := "([0-9.]+)(ns|us|µs|ms|s|m|h|d)" -}}
{{- $units := dict "ns" 1e-9 "us" 1e-6 "µs" 1e-6 "ms" 1e-3 "s" 1 "m" 60 "h" 3600 "d" 86400 -}}
{{- if not (contains "$" $text) -}}
{{- if not (regexMatch (printf "^(0|(%s)+)$" $part) $text) }}{{ fail (printf "%s is no duration" $text) }}{{ end -}}
{{- $seconds := 0.0 -}}
{{- range regexFindAll $part $text -1 -}}
{{- $count := regexReplaceAll $part . "${1}" | float64 -}}
{{- $seconds = addf $seconds (mulf $count (get $units (regexReplaceAll $part . "${2}"))) -}}
{{- end -}}
{{- $seconds | ceil | int -}}
{{- end -}}
{{- end -}}

{{/* Removes empty values (null) from a map: they stand for the default, as in the file. */}}
{{- define "piko.dropNulls" -}}
{{- range $key, $value := . -}}
{{- if kindIs "invalid" $value -}}
{{- $_ := unset $ $key -}}
{{- else if kindIs "map" $value -}}
{{- include "piko.dropNulls" $value -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The Secret with the join key; empty without enrollment. With --reuse-values, newer values are missing. */}}
{{- define "piko.joinSecret" -}}
{{- (.Values.enrollment | default dict).existingSecret | default "" -}}
{{- end -}}

{{/* The settings of an agent: its port and its token or join key, and then what the values say. */}}
{{- define "piko.config" -}}
{{- $own := dict
  "server" (dict "enabled" true "bind_addr" (printf ":%d" (int .Values.port)))
  "grace_period" "1m"
-}}
{{- if .Values.token.existingSecret -}}
{{- $_ := set $own "connect" (dict "token_file" "/etc/piko/token/token") -}}
{{- end -}}
{{- $given := deepCopy (.Values.config | default dict) -}}
{{- include "piko.dropNulls" $given -}}
{{- if include "piko.joinSecret" . -}}
{{- if .Values.token.existingSecret -}}
{{- fail "token.existingSecret and enrollment.existingSecret are both set: an agent that enrolls gets its tokens from the nodes" -}}
{{- end -}}
{{- if and (dig "connect" "name" "" $given) (gt (int .Values.replicaCount) 1) (not (contains "$" (toString $given.connect.name))) -}}
{{- fail "config.connect.name would give all replicas one name, and only one could enroll: they take the names of their pods, which fullnameOverride sets" -}}
{{- end -}}
{{- if and (not (dig "connect" "name" "" $given)) (not (regexMatch "^[a-z0-9]+(-[a-z0-9]+)*$" (include "piko.fullname" .))) -}}
{{- fail "agents enroll under the names of their pods, which may have no dots and no double hyphens: set fullnameOverride" -}}
{{- end -}}
{{- $_ := set $own "connect" (dict "join_key_file" "/etc/piko/enrollment/join-key") -}}
{{- $_ := set $own "state_dir" "/var/lib/piko" -}}
{{- end -}}
{{- toYaml (mergeOverwrite $own $given) -}}
{{- end -}}

{{/* Seconds until a pod is killed; misuse does not render. */}}
{{- define "piko.terminationGrace" -}}
{{- $config := fromYaml (include "piko.config" .) -}}
{{- $grace := include "piko.seconds" $config.grace_period -}}
{{- if and (not $grace) (not .Values.terminationGracePeriodSeconds) -}}
{{- fail "config.grace_period comes from a variable: set terminationGracePeriodSeconds to ten seconds more" -}}
{{- end -}}
{{- $needed := add (int $grace) 10 -}}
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
{{- with .Values.podSecurityContext -}}
{{ toYaml . }}
{{- else -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
seccompProfile:
  type: RuntimeDefault
{{- end -}}
{{- end -}}

{{- define "piko.containerSecurity" -}}
{{- with .Values.securityContext -}}
{{ toYaml . }}
{{- else -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
runAsNonRoot: true
capabilities:
  drop: [ALL]
seccompProfile:
  type: RuntimeDefault
{{- end -}}
{{- end -}}
