{{- $joinSecret := include "piko.joinSecret" . -}}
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
        # Roll the pods when the config changes, since not all settings can be reloaded.
        checksum/config: {{ include "piko.config" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "piko.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ include "piko.terminationGrace" . }}
      securityContext:
        {{- include "piko.podSecurity" . | nindent 8 }}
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
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if or .Values.topologySpread.host .Values.topologySpread.zone }}
      topologySpreadConstraints:
        {{- if .Values.topologySpread.host }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "piko.selector" . | nindent 14 }}
        {{- end }}
        {{- if .Values.topologySpread.zone }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "piko.selector" . | nindent 14 }}
        {{- end }}
      {{- end }}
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
          {{- with .Values.extraEnv }}
          env:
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
        - name: config
          configMap:
            name: {{ include "piko.fullname" . }}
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
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.enrollment.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.enrollment.size | default "1Gi" }}
  {{- end }}
