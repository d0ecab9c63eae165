{{- /* Renders an Ingress and an HTTPRoute each for clients and agents. With --reuse-values, newer values may be unset. */}}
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
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ include "piko.fullname" $ }}{{ $suffix }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "piko.labels" $ | nindent 4 }}
spec:
  {{- with $route.parentRefs }}
  parentRefs:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  hostnames:
    {{- required "an HTTPRoute needs hostnames" $route.hostnames | toYaml | nindent 4 }}
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /
      # Disable the request timeout, since streams can be long-lived. Piko enforces its own timeouts.
      timeouts:
        request: 0s
      backendRefs:
        - name: {{ include "piko.fullname" $ }}-{{ $port }}
          port: {{ include (printf "piko.%sServicePort" $port) $ }}
{{- end }}
{{- end }}
