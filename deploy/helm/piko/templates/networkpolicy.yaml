{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "piko.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "piko.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "piko.selector" . | nindent 14 }}
      ports:
        - port: gossip
          protocol: TCP
        - port: gossip-udp
          protocol: UDP
        # Status requests are forwarded from node to node.
        - port: admin
          protocol: TCP
    - from:
        {{- if .Values.networkPolicy.adminFrom }}
        {{- toYaml .Values.networkPolicy.adminFrom | nindent 8 }}
        {{- else }}
        - podSelector: {}
        {{- end }}
      ports:
        - port: admin
          protocol: TCP
    - ports:
        - port: upstream
          protocol: TCP
      {{- with .Values.networkPolicy.upstreamFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports:
        - port: proxy
          protocol: TCP
        {{- if .Values.server.redirectPort }}
        - port: redirect
          protocol: TCP
        {{- end }}
        {{- range include "piko.tcpPorts" . | fromJsonArray }}
        - port: tcp-{{ . }}
          protocol: TCP
        {{- end }}
      {{- with .Values.networkPolicy.proxyFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    # For `helm test`.
    - from:
        - podSelector:
            matchLabels:
              {{- include "piko.testSelector" . | nindent 14 }}
      ports:
        - port: {{ if include "piko.proxyAcme" . }}admin{{ else }}proxy{{ end }}
          protocol: TCP
    {{- if .Values.server.dnsPort }}
    # Open to all, because a CA's DNS resolvers have no fixed addresses.
    - ports:
        - port: dns
          protocol: TCP
        - port: dns-udp
          protocol: UDP
    {{- end }}
{{- end }}
