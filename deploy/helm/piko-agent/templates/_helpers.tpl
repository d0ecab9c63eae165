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

{{/* Converts a duration such as 1m30s to seconds, rounded up. Empty if it contains a variable. */}}
{{- define "piko.seconds" -}}
{{- $text := toString . -}}
{{- $part := "([0-9.]+)(ns|us|µs|ms|s|m|h|d)" -}}
{{- $units := dict "ns" 1e-9 "us" 1e-6 "µs" 1e-6 "ms" 1e-3 "s" 1 "m" 60 "h" 3600 "d" 86400 -}}
{{- if not (contains "$" $text) -}}
{{- if not (regexMatch (printf "^(0|(%s)+)$" $part) $text) }}{{ fail (printf "%s is not a valid duration" $text) }}{{ end -}}
{{- $seconds := 0.0 -}}
{{- range regexFindAll $part $text -1 -}}
{{- $count := regexReplaceAll $part . "${1}" | float64 -}}
{{- $seconds = addf $seconds (mulf $count (get $units (regexReplaceAll $part . "${2}"))) -}}
{{- end -}}
{{- $seconds | ceil | int -}}
{{- end -}}
{{- end -}}

{{/* Recursively removes null values from a map. As in a config file, null means the default. */}}
{{- define "piko.dropNulls" -}}
{{- range $key, $value := . -}}
{{- if kindIs "invalid" $value -}}
{{- $_ := unset $ $key -}}
{{- else if kindIs "map" $value -}}
{{- include "piko.dropNulls" $value -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The name of the join key Secret, or empty without enrollment. With --reuse-values, newer values may be unset. */}}
{{- define "piko.joinSecret" -}}
{{- (.Values.enrollment | default dict).existingSecret | default "" -}}
{{- end -}}

{{/* The agent's config: the chart's defaults (port, token or join key), overridden by .Values.config. */}}
{{- define "piko.config" -}}
{{- $defaults := dict
  "server" (dict "enabled" true "bind_addr" (printf ":%d" (int .Values.port)))
-}}
{{- if .Values.token.existingSecret -}}
{{- $_ := set $defaults "connect" (dict "token_file" "/etc/piko/token/token") -}}
{{- end -}}
{{- $overrides := deepCopy (.Values.config | default dict) -}}
{{- include "piko.dropNulls" $overrides -}}
{{- if include "piko.joinSecret" . -}}
{{- if .Values.token.existingSecret -}}
{{- fail "token.existingSecret and enrollment.existingSecret are both set: an enrolled agent gets its tokens from the nodes" -}}
{{- end -}}
{{- if and (dig "connect" "name" "" $overrides) (gt (int .Values.replicaCount) 1) (not (contains "$" (toString $overrides.connect.name))) -}}
{{- fail "config.connect.name would give all replicas one name, so only one could enroll: agents use their pod names, which you can set with fullnameOverride" -}}
{{- end -}}
{{- if and (not (dig "connect" "name" "" $overrides)) (not (regexMatch "^[a-z0-9]+(-[a-z0-9]+)*$" (include "piko.fullname" .))) -}}
{{- fail "agents enroll under their pod names, which must contain no dots and no double hyphens: set fullnameOverride" -}}
{{- end -}}
{{- $_ := set $defaults "connect" (dict "join_key_file" "/etc/piko/enrollment/join-key") -}}
{{- $_ := set $defaults "state_dir" "/var/lib/piko" -}}
{{- end -}}
{{- toYaml (mergeOverwrite $defaults $overrides) -}}
{{- end -}}

{{/* The pod's terminationGracePeriodSeconds. Rendering fails if the timeouts are inconsistent. */}}
{{- define "piko.terminationGrace" -}}
{{- $config := fromYaml (include "piko.config" .) -}}
{{- $grace := include "piko.seconds" ($config.grace_period | default "1m") -}}
{{- if and (not $grace) (not .Values.terminationGracePeriodSeconds) -}}
{{- fail "config.grace_period comes from a variable: set terminationGracePeriodSeconds to its value plus 10 seconds" -}}
{{- end -}}
{{- $required := add (int $grace) 10 -}}
{{- $configured := .Values.terminationGracePeriodSeconds -}}
{{- if kindIs "invalid" $configured -}}
{{- $required -}}
{{- else if lt (int $configured) (int $required) -}}
{{- fail (printf "terminationGracePeriodSeconds (%d) is less than config.grace_period plus 10 seconds (%d): pods would be killed with requests in flight" (int $configured) (int $required)) -}}
{{- else -}}
{{- int $configured -}}
{{- end -}}
{{- end -}}

{{/* Meets the "restricted" Pod Security Standard: https://kubernetes.io/docs/concepts/security/pod-security-standards/ */}}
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
