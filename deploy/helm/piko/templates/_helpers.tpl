{{/* Labels for the test pod, which Services, PodDisruptionBudgets and PodMonitors must not select. */}}
{{- define "piko.testSelector" -}}
app.kubernetes.io/name: {{ include "piko.name" . }}-test
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The node's config: the chart's defaults for Kubernetes, overridden by .Values.config and .Values.publicKeys. */}}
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
{{- toYaml (mergeOverwrite $defaults $overrides (include "piko.keySettings" . | fromJson)) -}}
{{- end -}}

{{/* The port of the proxy Service. */}}
{{- define "piko.proxyServicePort" -}}
{{- int (.Values.service.proxy.port | default .Values.server.proxyPort) -}}
{{- end -}}

{{/* The port of the upstream Service. */}}
{{- define "piko.upstreamServicePort" -}}
{{- int (.Values.service.upstream.port | default .Values.server.upstreamPort) -}}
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

{{/* Renders a Service's type, IP families and load balancer settings from its values. */}}
{{- define "piko.exposure" -}}
type: {{ .type }}
{{- range $name := list "externalTrafficPolicy" "loadBalancerClass" "loadBalancerSourceRanges" "ipFamilyPolicy" "ipFamilies" }}
{{- with get $ $name }}
{{ $name }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The proxy port's appProtocol. Some Gateways, such as kgateway, pass WebSockets only to a port that declares them. */}}
{{- define "piko.proxyAppProtocol" -}}
{{- $hasTls := not (empty (or .Values.tls.proxySecret (include "piko.proxyAcme" .))) -}}
{{- if .Values.service.proxy.appProtocol -}}
{{- .Values.service.proxy.appProtocol -}}
{{- else if and .Values.httpRoute.enabled (fromYaml (include "piko.config" .)).upstream.share_proxy_port -}}
{{- ternary "kubernetes.io/wss" "kubernetes.io/ws" $hasTls -}}
{{- else -}}
{{- ternary "https" "http" $hasTls -}}
{{- end -}}
{{- end -}}

{{/* Non-empty if Envoy Gateway's policy is enabled and the cluster has its CRD. */}}
{{- define "piko.hasEnvoyPolicy" -}}
{{- if and (.Values.envoyGateway | default dict).enabled (.Capabilities.APIVersions.Has "gateway.envoyproxy.io/v1alpha1/BackendTrafficPolicy") }}true{{ end -}}
{{- end -}}

{{/* Non-empty if the proxy port uses ACME certificates. */}}
{{- define "piko.proxyAcme" -}}
{{- if dig "proxy" "tls" "acme" false (fromYaml (include "piko.config" .)) }}true{{ end -}}
{{- end -}}

{{/* Non-empty if the upstream port uses ACME certificates. */}}
{{- define "piko.upstreamAcme" -}}
{{- if dig "upstream" "tls" "acme" false (fromYaml (include "piko.config" .)) }}true{{ end -}}
{{- end -}}

{{/* Non-empty if the values require agents to authenticate. */}}
{{- define "piko.upstreamAuth" -}}
{{- $upstream := (fromYaml (include "piko.config" .)).upstream -}}
{{- range $name, $value := $upstream.auth -}}
{{- if and $value (regexMatch "_key(_file)?$|^issuers$" $name) }}true{{ end -}}
{{- end -}}
{{- if or $upstream.tenants (dig "auth" "jwks" "endpoint" "" $upstream) (dig "tls" "client_cas" "" $upstream) }}true{{ end -}}
{{- if regexMatch `--upstream\.(auth\.(\w+-(secret|public)-key|jwks\.endpoint)|tls\.client-cas)` (join " " .Values.extraArgs) }}true{{ end -}}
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
