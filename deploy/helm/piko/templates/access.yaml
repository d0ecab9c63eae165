{{- /* Renders an Ingress and an HTTPRoute each for clients and agents. With --reuse-values, newer values may be unset. */}}
{{- $envoy := .Values.envoyGateway | default dict }}
{{- $hasPolicy := include "piko.hasEnvoyPolicy" . }}
{{- $hasRequestLimit := and $hasPolicy $envoy.maxRequests .Values.httpRoute.enabled }}
{{- $routeNames := list }}
{{- range $port := list "proxy" "upstream" }}
{{- $isProxy := eq $port "proxy" }}
{{- $suffix := ternary "" "-upstream" $isProxy }}
{{- $ingress := get $.Values (ternary "ingress" "upstreamIngress" $isProxy) | default dict }}
{{- $route := get $.Values (ternary "httpRoute" "upstreamHttpRoute" $isProxy) | default dict }}
{{- if $ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "piko.fullname" $ }}{{ $suffix }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "piko.labels" $ | nindent 4 }}
  {{- with $ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls:
    - secretName: {{ . | quote }}
      hosts:
        {{- toYaml $ingress.hosts | nindent 8 }}
  {{- end }}
  rules:
    {{- range required "an Ingress needs hosts" $ingress.hosts }}
    - host: {{ . | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "piko.fullname" $ }}-{{ $port }}
                port:
                  name: {{ $port }}
    {{- end }}
{{- end }}
{{- if $route.enabled }}
{{- /* Maps name suffixes to hostnames. Envoy Gateway counts connections separately for each route. */}}
{{- $routes := dict $suffix $route.hostnames }}
{{- with $route.tunnelHostname }}
{{- /* Envoy does not fall back from an exact host to a wildcard, so the host's other paths would get a 404. */}}
{{- if not (has . $route.hostnames) }}{{ fail "httpRoute.tunnelHostname must also be listed in httpRoute.hostnames" }}{{ end }}
{{- $_ := set $routes "-tunnels" (list .) }}
{{- end }}
{{- if and $isProxy $hasRequestLimit }}{{ $_ := set $routes "-websockets" $route.hostnames }}{{ end }}
{{- range $routeSuffix, $hostnames := $routes }}
{{- $name := print (include "piko.fullname" $) $routeSuffix }}
{{- $routeNames = append $routeNames $name }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "piko.labels" $ | nindent 4 }}
spec:
  # The references spell out the API's defaults, which Argo CD would otherwise report as a difference.
  {{- with $route.parentRefs }}
  parentRefs:
    {{- range . }}
    {{- $parent := dict "group" "gateway.networking.k8s.io" "kind" "Gateway" }}
    {{- range $field, $value := . }}{{ $_ := set $parent $field $value }}{{ end }}
    {{- list $parent | toYaml | nindent 4 }}
    {{- end }}
  {{- end }}
  hostnames:
    {{- required "an HTTPRoute needs hostnames" $hostnames | toYaml | nindent 4 }}
  rules:
    - matches:
        {{- range ternary (list "/piko/v1/upstream/" "/pico/v1/listener/") (list "/") (eq $routeSuffix "-tunnels") }}
        - path:
            type: PathPrefix
            value: {{ . }}
          {{- if eq $routeSuffix "-websockets" }}
          headers:
            - type: RegularExpression
              name: Upgrade
              value: (?i)websocket
        {{- /* Enrolled agents get their tokens here before they open a tunnel. */}}
        - path:
            type: Exact
            value: /piko/v1/enroll
          {{- end }}
        {{- end }}
      {{- with dig "requestTimeout" "0s" $route }}
      timeouts:
        request: {{ . | quote }}
      {{- end }}
      backendRefs:
        - group: ''
          kind: Service
          weight: 1
          name: {{ include "piko.fullname" $ }}-{{ $port }}
          port: {{ include (printf "piko.%sServicePort" $port) $ }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $hasPolicy $routeNames }}
{{- $name := include "piko.fullname" . }}
{{- $maxConnections := $envoy.maxConnections | default 50000 }}
{{- $policies := dict $name (dict "routes" $routeNames "maxRequests" $maxConnections) }}
{{- if $hasRequestLimit }}
{{- $_ := set (get $policies $name) "routes" (without $routeNames $name) }}
{{- $_ := set $policies (print $name "-requests") (dict "routes" (list $name) "maxRequests" $envoy.maxRequests) }}
{{- end }}
{{- range $policyName, $policy := $policies }}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: {{ $policyName }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "piko.labels" $ | nindent 4 }}
spec:
  targetRefs:
    {{- range $policy.routes }}
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: {{ . }}
    {{- end }}
  {{- /* A request limit leaves maxConnections high, because at that limit Envoy queues requests instead of refusing them. */}}
  circuitBreaker:
    maxConnections: {{ int $maxConnections }}
    maxPendingRequests: {{ int $policy.maxRequests }}
    maxParallelRequests: {{ int $policy.maxRequests }}
{{- end }}
{{- end }}
