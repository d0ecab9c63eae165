{{/* Identifies PEM text regardless of whitespace. */}}
{{- define "piko.keyChecksum" -}}
{{- regexReplaceAll `\s` (toString .) "" | sha256sum -}}
{{- end -}}

{{/* For each entry of `publicKeys`, its usual file and the ports that it protects, as JSON. */}}
{{- define "piko.keyFiles" -}}
{{- toJson (dict
  "signing" (dict "path" "piko/public.pem" "ports" (list "proxy" "upstream"))
  "admin" (dict "path" "piko/admin-public.pem" "ports" (list "admin"))
) -}}
{{- end -}}

{{/* Fails on a null in or below a setting. Takes a dict with its path and value. */}}
{{- define "piko.rejectNulls" -}}
{{- if kindIs "invalid" .value -}}
{{- fail (printf "%s has no value, which could leave the port unprotected. Give it a value, or remove it." .path) -}}
{{- else if kindIs "map" .value -}}
{{- range $key, $value := .value -}}
{{- include "piko.rejectNulls" (dict "path" (printf "%s.%s" $.path $key) "value" $value) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Checks each port's authentication, and returns the settings that `publicKeys` adds, as JSON. A port
that has the same key inline keeps that text, so that no pod restarts.
*/}}
{{- define "piko.keySettings" -}}
{{- $settings := dict -}}
{{- range $name, $source := include "piko.keyFiles" . | fromJson -}}
{{- $file := dig $name nil ($.Values.publicKeys | default dict) -}}
{{- if kindIs "string" $file -}}
{{- if or (contains "PRIVATE KEY" $file) (not (contains "-----BEGIN " $file)) -}}
{{- fail (printf "publicKeys.%s must contain PEM public keys and no private key: pass --set-file publicKeys.%s=%s" $name $name $source.path) -}}
{{- end -}}
{{- else if $.Values.requirePublicKeys -}}
{{- fail (printf "publicKeys.%s is missing. Pass both key files: --set-file publicKeys.signing=piko/public.pem,publicKeys.admin=piko/admin-public.pem" $name) -}}
{{- end -}}
{{- range $port := $source.ports -}}
{{- $config := get ($.Values.config | default dict) $port | default dict -}}
{{- $checks := set (pick $config "auth") "tls" (pick ($config.tls | default dict) "client_cas") -}}
{{- include "piko.rejectNulls" (dict "path" (printf "config.%s" $port) "value" $checks) -}}
{{- if $file -}}
{{- $auth := $config.auth | default dict -}}
{{- if eq (include "piko.keyChecksum" $file) (include "piko.keyChecksum" $auth.ecdsa_public_key) -}}
{{- $auth = omit $auth "ecdsa_public_key" -}}
{{- else -}}
{{- $key := printf "%s\n" (regexReplaceAll `\s*\n\s*` (trim $file) "\n") -}}
{{- $_ := set $settings $port (dict "auth" (dict "ecdsa_public_key" $key)) -}}
{{- end -}}
{{- range $setting, $value := $auth -}}
{{- if and $value (regexMatch "_key(_file)?$|^jwks$" $setting) -}}
{{- fail (printf "The %s port has two keys. Remove config.%s.auth.%s, and keep the keys that the nodes should trust in %s. Or configure each port's keys in config, without publicKeys.%s and requirePublicKeys." $port $port $setting $source.path $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $settings -}}
{{- end -}}

{{/*
Without requirePublicKeys, an upgrade that forgets --set-file would remove a key. The annotation
piko/<name>-key-file therefore records the file in use. Checks the live StatefulSet's annotations,
and returns the new ones as JSON. Takes a dict with the chart's context (root) and that StatefulSet
(live), which may be empty.
*/}}
{{- define "piko.keyAnnotations" -}}
{{- $values := .root.Values -}}
{{- $config := include "piko.config" .root | fromYaml -}}
{{- $fromFiles := include "piko.keySettings" .root | fromJson -}}
{{- $annotations := dict -}}
{{- range $name, $source := include "piko.keyFiles" . | fromJson -}}
{{- $annotation := printf "piko/%s-key-file" $name -}}
{{- $recorded := dig "metadata" "annotations" $annotation "" $.live -}}
{{- $isGiven := dig $name nil ($values.publicKeys | default dict) -}}
{{- range $port := $source.ports -}}
{{- $checksum := include "piko.keyChecksum" (dig $port "auth" "ecdsa_public_key" "" $config) -}}
{{- if and (hasKey $fromFiles $port) (not $values.requirePublicKeys) -}}
{{- $_ := set $annotations $annotation $checksum -}}
{{- else if and $recorded (not $isGiven) (ne $recorded $checksum) -}}
{{- fail (printf "This upgrade would remove the key from publicKeys.%s, which the %s port uses. Add --set-file publicKeys.%s=%s. To stop using that key, first run: kubectl --namespace %s annotate statefulset %s %s-" $name $port $name $source.path $.live.metadata.namespace $.live.metadata.name $annotation) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $annotations -}}
{{- end -}}
