{{/* The name of the join key Secret, or empty without enrollment. With --reuse-values, newer values may be unset. */}}
{{- define "piko-agent.joinSecret" -}}
{{- (.Values.enrollment | default dict).existingSecret | default "" -}}
{{- end -}}

{{/* The agent's config: the chart's defaults (port, token or join key), overridden by .Values.config. */}}
{{- define "piko-agent.config" -}}
{{- $defaults := dict
  "server" (dict "enabled" true "bind_addr" (printf ":%d" (int .Values.port)))
-}}
{{- if .Values.token.existingSecret -}}
{{- $_ := set $defaults "connect" (dict "token_file" "/etc/piko/token/token") -}}
{{- end -}}
{{- $overrides := deepCopy (.Values.config | default dict) -}}
{{- include "piko.dropNulls" $overrides -}}
{{- if include "piko-agent.joinSecret" . -}}
{{- if .Values.token.existingSecret -}}
{{- fail "token.existingSecret and enrollment.existingSecret are both set: an enrolled agent gets its tokens from the nodes" -}}
{{- end -}}
{{- if and (dig "connect" "name" "" $overrides) (gt (int .Values.replicaCount) 1) (not (contains "$" (toString $overrides.connect.name))) -}}
{{- fail "config.connect.name would give all replicas one name, so only one could enroll: agents use their pod names, which you can set with fullnameOverride" -}}
{{- end -}}
{{- if and (not (dig "connect" "name" "" $overrides)) (not (regexMatch "^[a-z0-9]+(-[a-z0-9]+)*$" (include "piko.fullname" .))) -}}
{{- fail "agents enroll under their pod names, which must contain no dots and no double hyphens: set fullnameOverride" -}}
{{- end -}}
{{- $_ := set $defaults "connect" (dict "join_key_file" "/etc/piko/enrollment/join-key") -}}
{{- $_ := set $defaults "state_dir" "/var/lib/piko" -}}
{{- end -}}
{{- toYaml (mergeOverwrite $defaults $overrides) -}}
{{- end -}}

{{/* The pod's terminationGracePeriodSeconds. Rendering fails if the timeouts are inconsistent. */}}
{{- define "piko-agent.terminationGrace" -}}
{{- $config := fromYaml (include "piko-agent.config" .) -}}
{{- $grace := include "piko.seconds" ($config.grace_period | default "1m") -}}
{{- if and (not $grace) (not .Values.terminationGracePeriodSeconds) -}}
{{- fail "config.grace_period comes from a variable: set terminationGracePeriodSeconds to its value plus 10 seconds" -}}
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

{{/* The endpoint IDs and allowlists of the network listeners, as a JSON array. */}}
{{- define "piko-agent.allowlists" -}}
{{- $allowlists := list -}}
{{- range (fromYaml (include "piko-agent.config" .)).listeners -}}
{{- if or .allow (eq (lower (toString .protocol)) "network") -}}
{{- if $.Release.IsUpgrade }}{{ include "piko-agent.checkAllowlist" .allow }}{{ end -}}
{{- $allowlists = append $allowlists (dict "endpoint_id" .endpoint_id "allow" (.allow | default list)) -}}
{{- end -}}
{{- end -}}
{{- toJson $allowlists -}}
{{- end -}}

{{/* Fails on an entry that no agent accepts. Running pods would treat the mistyped entry as removed. */}}
{{- define "piko-agent.checkAllowlist" -}}
{{- range ternary . (list .) (kindIs "slice" .) | compact | toStrings -}}
{{- if not (contains "$" .) -}}
{{- range splitList "," . -}}
{{- if not (regexMatch `^((\[[^\]]+\]|[^\s:;]+):(\*|\d+(-\d+)?)(@\d{4}-\d\d-\d\d[Tt ][\d:.]+([Zz]|[+-][\d:]+))?)?$` (trim .)) -}}
{{- fail (printf "config.listeners: the allowlist entry %q must have the form host:port or host:port@2027-01-31T18:00:00Z" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
