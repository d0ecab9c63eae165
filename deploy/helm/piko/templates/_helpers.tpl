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

{{/* Labels for the test pod, which Services, PodDisruptionBudgets and PodMonitors must not select. */}}
{{- define "piko.testSelector" -}}
app.kubernetes.io/name: {{ include "piko.name" . }}-test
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

{{/* The node's config: the chart's defaults for Kubernetes, overridden by .Values.config. */}}
{{- define "piko.config" -}}
{{- $defaults := dict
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
-}}
{{- if .Values.clusterSecret.enabled -}}
{{- $_ := set $defaults.cluster "secret_file" "/etc/piko/cluster/cluster-secret" -}}
{{- end -}}
{{- with .Values.server.redirectPort -}}
{{- $_ := set $defaults.proxy "redirect_addr" (printf ":%d" (int .)) -}}
{{- end -}}
{{- with .Values.server.dnsPort -}}
{{- $_ := set $defaults "acme" (dict "dns" (dict "bind_addr" (printf ":%d" (int .)))) -}}
{{- end -}}
{{- if .Values.state.urlSecret -}}
{{- $_ := set $defaults "state_url_file" "/etc/piko/database/url" -}}
{{- end -}}
{{- if eq (toString .Values.service.proxy.appProtocol) "kubernetes.io/h2c" -}}
{{- if .Values.tls.proxySecret }}{{ fail "service.proxy.appProtocol: h2c has no TLS, but tls.proxySecret is set" }}{{ end -}}
{{- $_ := set $defaults.proxy "http2" (dict "websocket" true) -}}
{{- end -}}
{{- range $port := list "proxy" "upstream" "admin" -}}
{{- if index $.Values.tls (printf "%sSecret" $port) -}}
{{- $directory := printf "/etc/piko/tls/%s" $port -}}
{{- $_ := set (index $defaults $port) "tls" (dict "cert" (printf "%s/tls.crt" $directory) "key" (printf "%s/tls.key" $directory)) -}}
{{- end -}}
{{- end -}}
{{- $overrides := deepCopy (.Values.config | default dict) -}}
{{- include "piko.dropNulls" $overrides -}}
{{- toYaml (mergeOverwrite $defaults $overrides) -}}
{{- end -}}

{{/* The port of the proxy Service. */}}
{{- define "piko.proxyServicePort" -}}
{{- int (.Values.service.proxy.port | default .Values.server.proxyPort) -}}
{{- end -}}

{{/* The port numbers in config.proxy.tcp_ports, as a JSON array. */}}
{{- define "piko.tcpPorts" -}}
{{- $numbers := list -}}
{{- range dig "proxy" "tcp_ports" list (fromYaml (include "piko.config" .)) -}}
{{- if not (regexMatch "^:[1-9][0-9]{0,4}$" (toString .bind_addr)) -}}
{{- fail "config.proxy.tcp_ports: a pod listens on all its addresses, so write bind_addr as ':5432'" -}}
{{- end -}}
{{- $number := trimPrefix ":" .bind_addr -}}
{{- $taken := list (include "piko.proxyServicePort" $) (ternary "" "80" (empty $.Values.server.redirectPort)) (ternary "" "53" (empty $.Values.server.dnsPort)) -}}
{{- if has $number (concat $taken $numbers) -}}
{{- fail (printf "config.proxy.tcp_ports: the proxy Service already has the port %s" $number) -}}
{{- end -}}
{{- $numbers = append $numbers $number -}}
{{- end -}}
{{- toJson $numbers -}}
{{- end -}}

{{/* Renders a Service's type and load balancer settings from its values. */}}
{{- define "piko.exposure" -}}
type: {{ .type }}
{{- range $name := list "externalTrafficPolicy" "loadBalancerClass" "loadBalancerSourceRanges" }}
{{- with get $ $name }}
{{ $name }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Non-empty if the proxy port uses ACME certificates. */}}
{{- define "piko.proxyAcme" -}}
{{- if dig "proxy" "tls" "acme" false (fromYaml (include "piko.config" .)) }}true{{ end -}}
{{- end -}}

{{/* The pod's terminationGracePeriodSeconds. Rendering fails if the timeouts are inconsistent. */}}
{{- define "piko.terminationGrace" -}}
{{- $config := fromYaml (include "piko.config" .) -}}
{{- $grace := include "piko.seconds" ($config.grace_period | default "1m") -}}
{{- if and (not $grace) (not .Values.terminationGracePeriodSeconds) -}}
{{- fail "config.grace_period comes from a variable: set terminationGracePeriodSeconds to its value plus 10 seconds" -}}
{{- end -}}
{{- $delay := include "piko.seconds" $config.shutdown.delay | int -}}
{{- if and $grace (gt (mul 2 $delay) (int $grace)) -}}
{{- fail (printf "config.shutdown.delay (%s) is more than half of config.grace_period (%s)" $config.shutdown.delay ($config.grace_period | default "1m")) -}}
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
