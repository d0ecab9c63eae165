{{- $configFile := dict "root" . "name" "server.yaml" "text" (include "piko.config" .) -}}
{{- $scheme := ternary "HTTPS" "HTTP" (ne .Values.tls.adminSecret "") }}
{{- $gossip := (fromYaml (include "piko.config" .)).cluster.gossip }}
{{- $extraNames := list }}
{{- range .Values.extraEnv }}{{ $extraNames = append $extraNames .name }}{{ end }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "piko.fullname" .) }}
{{- $release := dict "root" . "live" $live }}
{{- $keyAnnotations := include "piko.keyAnnotations" $release | fromJson }}
{{- $scale := include "piko.scale" $release | fromJson }}
{{- include "piko.checkDnsPorts" $release }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "piko.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
  annotations:
    piko/replicas: {{ $scale.source }}
    {{- with $keyAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- if hasKey $scale "replicas" }}
  replicas: {{ int $scale.replicas }}
  {{- end }}
  serviceName: {{ include "piko.fullname" . }}-nodes
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "piko.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "piko.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        {{- include "piko.configAnnotations" $configFile | nindent 8 }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "piko.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ include "piko.terminationGrace" . }}
      securityContext:
        {{- include "piko.podSecurityWithSysctls" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- include "piko.placement" . | trim | nindent 6 }}
      {{- with .Values.dnsConfig }}
      dnsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.hostAliases }}
      hostAliases:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: piko
          image: {{ include "piko.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - server
            - --config.path=/etc/piko/config/server.yaml
            - --cluster.node-id-prefix=$(POD_NAME)-
            {{- if and (not $gossip.advertise_addr) (regexMatch "^:[0-9]+$" $gossip.bind_addr) }}
            # The brackets work for both IPv4 and IPv6.
            - --cluster.gossip.advertise-addr=[$(POD_IP)]{{ $gossip.bind_addr }}
            {{- end }}
            {{- if .Values.state.enabled }}
            - --state-dir=/var/lib/piko
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ toString . | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.name
            {{- if not (has "POD_IP" $extraNames) }}
            - name: POD_IP
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: status.podIP
            {{- end }}
            - name: PIKO_WAIT_FOR_SILENT
              valueFrom:
                configMapKeyRef:
                  name: {{ include "piko.fullname" . }}
                  key: wait-for-silent
                  # After a rollback, an older chart's ConfigMap may not have this key.
                  optional: true
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.lifecycle }}
          lifecycle:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - name: proxy
              containerPort: {{ .Values.server.proxyPort }}
              protocol: TCP
            {{- with .Values.server.redirectPort }}
            - name: redirect
              containerPort: {{ . }}
              protocol: TCP
            {{- end }}
            {{- range include "piko.tcpPorts" . | fromJsonArray }}
            - name: tcp-{{ . }}
              containerPort: {{ . }}
              protocol: TCP
            {{- end }}
            {{- with .Values.server.dnsPort }}
            - name: dns
              containerPort: {{ . }}
              protocol: TCP
            - name: dns-udp
              containerPort: {{ . }}
              protocol: UDP
            {{- end }}
            - name: upstream
              containerPort: {{ .Values.server.upstreamPort }}
              protocol: TCP
            - name: admin
              containerPort: {{ .Values.server.adminPort }}
              protocol: TCP
            - name: gossip
              containerPort: {{ .Values.server.gossipPort }}
              protocol: TCP
            - name: gossip-udp
              containerPort: {{ .Values.server.gossipPort }}
              protocol: UDP
          startupProbe:
            httpGet:
              path: /health
              port: admin
              scheme: {{ $scheme }}
            {{- toYaml .Values.startupProbe | nindent 12 }}
          readinessProbe:
            httpGet:
              path: /ready
              port: admin
              scheme: {{ $scheme }}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          livenessProbe:
            httpGet:
              path: /health
              port: admin
              scheme: {{ $scheme }}
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          securityContext:
            {{- include "piko.containerSecurity" . | nindent 12 }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: config
              mountPath: /etc/piko/config
              readOnly: true
            {{- if .Values.state.enabled }}
            - name: state
              mountPath: /var/lib/piko
            {{- end }}
            {{- if .Values.clusterSecret.enabled }}
            - name: cluster
              mountPath: /etc/piko/cluster
              readOnly: true
            {{- end }}
            {{- if .Values.state.urlSecret }}
            - name: database
              mountPath: /etc/piko/database
              readOnly: true
            {{- end }}
            {{- if .Values.existingSecret }}
            - name: secrets
              mountPath: /etc/piko/secrets
              readOnly: true
            {{- end }}
            {{- range $port := list "proxy" "upstream" "admin" }}
            {{- if index $.Values.tls (printf "%sSecret" $port) }}
            - name: tls-{{ $port }}
              mountPath: /etc/piko/tls/{{ $port }}
              readOnly: true
            {{- end }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "piko.configVolume" $configFile | nindent 8 }}
        {{- if .Values.clusterSecret.enabled }}
        - name: cluster
          secret:
            secretName: {{ default (printf "%s-cluster" (include "piko.fullname" .)) .Values.clusterSecret.existingSecret }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.state.urlSecret }}
        - name: database
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.existingSecret }}
        - name: secrets
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- range $port := list "proxy" "upstream" "admin" }}
        {{- with index $.Values.tls (printf "%sSecret" $port) }}
        - name: tls-{{ $port }}
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.state.enabled }}
  volumeClaimTemplates:
    # Argo CD reports a difference unless the defaults (apiVersion, kind, volumeMode) are explicit.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: state
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        {{- with .Values.state.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.state.size }}
  {{- end }}
