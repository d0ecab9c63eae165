{{/*
Templates that both charts use. Edit the server chart's file, which `npm run docs` copies to the agent chart.
Template names are global in a parent chart, so a name that both charts define must be in this file.
*/}}

{{- define "piko.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "piko.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 50 | trimSuffix "-" -}}
{{- else if contains (include "piko.name" .) .Release.Name -}}
{{- .Release.Name | trunc 50 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (include "piko.name" . | lower) | trunc 50 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "piko.selector" -}}
app.kubernetes.io/name: {{ include "piko.name" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Makes a version a valid label value. Flux appends a digest, as in 0.6.0+1a2b3c. */}}
{{- define "piko.labelValue" -}}
{{ . | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- end -}}

{{- define "piko.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | include "piko.labelValue" }}
{{ include "piko.selector" . }}
app.kubernetes.io/version: {{ include "piko.labelValue" .Chart.AppVersion | quote }}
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

{{/* Meets the "restricted" Pod Security Standard: https://kubernetes.io/docs/concepts/security/pod-security-standards/ */}}
{{- define "piko.podSecurity" -}}
{{- with .Values.podSecurityContext -}}
{{ toYaml . }}
{{- else -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
# Otherwise each restart would make private keys on the volume readable by the group.
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end -}}
{{- end -}}

{{/* The pod security context plus `sysctls`. These replace entries of the same name, since Kubernetes rejects duplicates. */}}
{{- define "piko.podSecurityWithSysctls" -}}
{{- $sysctls := deepCopy (.Values.sysctls | default dict) -}}
{{- include "piko.dropNulls" $sysctls -}}
{{- if $sysctls -}}
{{- $context := include "piko.podSecurity" . | fromYaml -}}
{{- $entries := list -}}
{{- range $context.sysctls -}}
{{- if not (hasKey $sysctls .name) -}}
{{- $entries = append $entries . -}}
{{- end -}}
{{- end -}}
{{- range $name, $value := $sysctls -}}
{{- /* Helm reads YAML numbers as floats, so toString would turn 1048576 into 1.048576e+06. */ -}}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) -}}
{{- $entries = append $entries (dict "name" $name "value" $text) -}}
{{- end -}}
{{- set $context "sysctls" $entries | toYaml -}}
{{- else -}}
{{- include "piko.podSecurity" . -}}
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

{{/* The pod's affinity and topology spread constraints. */}}
{{- define "piko.placement" -}}
{{- $spread := .Values.topologySpread -}}
{{- $selector := dict "matchLabels" (include "piko.selector" . | fromYaml) -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- /* The scheduler skips all spread constraints on machines without a zone label, so repeat the host constraint as an anti-affinity. */ -}}
{{- if and $spread.host $spread.zone (not $affinity.podAntiAffinity) -}}
{{- $term := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector) -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $term)) -}}
{{- end -}}
{{- with $affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if or $spread.host $spread.zone }}
topologySpreadConstraints:
  {{- range $name, $key := dict "host" "kubernetes.io/hostname" "zone" "topology.kubernetes.io/zone" }}
  {{- if get $spread $name }}
  - maxSkew: 1
    topologyKey: {{ $key }}
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      {{- toYaml $selector | nindent 6 }}
  {{- end }}
  {{- end }}
{{- end }}
{{- end -}}

{{- define "piko.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "piko.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "piko.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  {{- if semverCompare ">=1.27.0-0" .Capabilities.KubeVersion.Version }}
  # An unready pod, such as an agent whose server is down, must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{- include "piko.selector" . | nindent 6 }}
{{- end -}}

{{/*
Where pods read their config file. This template and the following ones take a dict with the chart's
context (root), and the file's name and text.

  annotation  The pod's own annotation, which an upgrade cannot change.
  revision    A ConfigMap named after its content. For files that may hold secrets, since log
              collectors export annotations, and for large files, since annotations are limited to 256 KiB.
  shared      One ConfigMap, which all pods reload.
*/}}
{{- define "piko.configLocation" -}}
{{- $secretKeys := "client_secret|headers|hmac_key|hmac_secret_key|join_key|key_secret|password|previous_secrets|proxy_url|secret|set|state_url|token|webhooks" -}}
{{- $mayHoldSecret := regexMatch (printf `(?m)^[ -]*(%s):|://\S*[@?]` $secretKeys) .text -}}
{{- if eq (toString .root.Values.configSource) "configMap" -}}
shared
{{- else if or $mayHoldSecret (gt (len .text) 100000) -}}
revision
{{- else -}}
annotation
{{- end -}}
{{- end -}}

{{- define "piko.revisionName" -}}
{{ include "piko.fullname" .root }}-{{ sha256sum .text | trunc 10 }}
{{- end -}}

{{- define "piko.configAnnotations" -}}
# Roll the pods when the config changes, since not all settings can be reloaded.
checksum/config: {{ sha256sum .text }}
{{- if eq (include "piko.configLocation" .) "annotation" }}
piko/config: |
  {{- .text | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "piko.configVolume" -}}
{{- $location := include "piko.configLocation" . -}}
- name: config
  {{- if eq $location "annotation" }}
  downwardAPI:
    items:
      - path: {{ .name }}
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.annotations['piko/config']
  {{- else }}
  configMap:
    name: {{ ternary (include "piko.fullname" .root) (include "piko.revisionName" .) (eq $location "shared") }}
  {{- end }}
{{- end -}}

{{/* The file in the shared ConfigMap. It is always there, because pods from charts before 0.6.0 read it during an upgrade. */}}
{{- define "piko.sharedConfig" -}}
{{- if ne (include "piko.configLocation" .) "shared" -}}
# Editing this copy has no effect, unless you set the Helm value configSource=configMap.
{{ end -}}
{{ .text }}
{{- end -}}

{{- define "piko.revisionConfigMap" -}}
{{- if eq (include "piko.configLocation" .) "revision" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "piko.revisionName" . }}
  namespace: {{ .root.Release.Namespace }}
  labels:
    {{- include "piko.labels" .root | nindent 4 }}
data:
  {{ .name }}: |
    {{- .text | nindent 4 }}
{{- end }}
{{- end -}}
