{{- /* Helm lists kinds such as v1/Pod only when it talks to a cluster, so `helm template` omits this pod. */}}
{{- if .Capabilities.APIVersions.Has "v1/Pod" }}
# Sends a request through the proxy Service. A cluster without agents responds with "no available
# upstreams", which proves that the request reached a node.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "piko.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | replace (include "piko.selector" .) (include "piko.testSelector" .) | nindent 4 }}
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "piko.serviceAccount" . }}
  automountServiceAccountToken: false
  securityContext:
    {{- include "piko.podSecurity" . | nindent 4 }}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: request
      image: {{ include "piko.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command:
        - /usr/bin/node
        - -e
        - |
          const url = process.env.PROXY_URL
          const headers = { 'x-piko-endpoint': 'helm-test' }
          fetch(url, { headers, signal: AbortSignal.timeout(10000) }).then(async (response) => {
            const text = await response.text()
            console.log(response.status, text)
            const isPiko = [200, 401].includes(response.status) || text.includes('no available upstreams')
            process.exit(isPiko ? 0 : 1)
          })
      env:
        - name: PROXY_URL
          {{- if include "piko.proxyAcme" . }}
          # Check the admin port instead: ACME certificates cover only public names and may not be issued yet.
          value: "{{ ternary "https" "http" (ne .Values.tls.adminSecret "") }}://{{ include "piko.fullname" . }}-admin:{{ .Values.server.adminPort }}/ready"
          {{- else }}
          value: "{{ ternary "https" "http" (ne .Values.tls.proxySecret "") }}://{{ include "piko.fullname" . }}-proxy:{{ include "piko.proxyServicePort" . }}/"
          {{- end }}
        {{- if or .Values.tls.proxySecret (and .Values.tls.adminSecret (include "piko.proxyAcme" .)) }}
        # The certificate is for the public hostname, not the Service name.
        - name: NODE_TLS_REJECT_UNAUTHORIZED
          value: "0"
        {{- end }}
      securityContext:
        {{- include "piko.containerSecurity" . | nindent 8 }}
      {{- with .Values.resources }}
      resources:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
