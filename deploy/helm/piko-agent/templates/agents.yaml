{{- $configFile := dict "root" . "name" "agent.yaml" "text" (include "piko-agent.config" .) -}}
{{- $joinSecret := include "piko-agent.joinSecret" . -}}
{{- $hasAllowLimit := and (include "piko-agent.allowlists" . | fromJsonArray) (ne (include "piko.configLocation" $configFile) "shared") -}}
apiVersion: apps/v1
kind: {{ if $joinSecret }}StatefulSet{{ else }}Deployment{{ end }}
metadata:
  name: {{ include "piko.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  {{- if $joinSecret }}
  # Agents accept no inbound traffic, so this Service does not exist.
  serviceName: {{ include "piko.fullname" . }}
  # An agent that is waiting for approval must not block the other pods from starting.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  {{- else }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      # Wait until a new agent has its tunnels before terminating an old one.
      maxUnavailable: 0
      maxSurge: 1
  {{- end }}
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
      terminationGracePeriodSeconds: {{ include "piko-agent.terminationGrace" . }}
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
            - agent
            - start
            - --config.path=/etc/piko/config/agent.yaml
            {{- range .Values.extraArgs }}
            - {{ toString . | quote }}
            {{- end }}
          {{- if or $hasAllowLimit .Values.extraEnv }}
          env:
            {{- if $hasAllowLimit }}
            # Not a flag, because images before 0.6.0 would reject it.
            - name: PIKO_ALLOW_LIMIT_FILE
              value: /etc/piko/allow-limit/allow-limit.yaml
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
            - name: http
              containerPort: {{ .Values.port }}
              protocol: TCP
          startupProbe:
            httpGet:
              path: /health
              port: http
            {{- /* With --reuse-values, newer values may be unset. */}}
            {{- merge (deepCopy (.Values.startupProbe | default dict)) (dict "periodSeconds" 2 "failureThreshold" 60) | toYaml | nindent 12 }}
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          livenessProbe:
            httpGet:
              path: /health
              port: http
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
            {{- if $hasAllowLimit }}
            - name: allow-limit
              mountPath: /etc/piko/allow-limit
              readOnly: true
            {{- end }}
            {{- if .Values.token.existingSecret }}
            - name: token
              mountPath: /etc/piko/token
              readOnly: true
            {{- end }}
            {{- if $joinSecret }}
            - name: enrollment
              mountPath: /etc/piko/enrollment
              readOnly: true
            - name: state
              mountPath: /var/lib/piko
            {{- end }}
            {{- if .Values.existingSecret }}
            - name: secrets
              mountPath: /etc/piko/secrets
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "piko.configVolume" $configFile | nindent 8 }}
        {{- if $hasAllowLimit }}
        - name: allow-limit
          configMap:
            name: {{ include "piko.fullname" . }}-allow-limit
        {{- end }}
        {{- with .Values.token.existingSecret }}
        - name: token
          secret:
            secretName: {{ . }}
            defaultMode: 0440
            items:
              - key: {{ $.Values.token.key }}
                path: token
        {{- end }}
        {{- with $joinSecret }}
        - name: enrollment
          secret:
            secretName: {{ . }}
            defaultMode: 0440
            # Enrolled agents no longer need the join key, so the Secret may be deleted.
            optional: true
            items:
              - key: {{ $.Values.enrollment.key | default "join-key" }}
                path: join-key
        {{- end }}
        {{- with .Values.existingSecret }}
        - name: secrets
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if $joinSecret }}
  volumeClaimTemplates:
    # Argo CD reports a difference unless the defaults (apiVersion, kind, volumeMode) are explicit.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: state
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        {{- with .Values.enrollment.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.enrollment.size | default "1Gi" }}
  {{- end }}
