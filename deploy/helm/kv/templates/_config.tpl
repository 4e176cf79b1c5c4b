{{/*
The configuration that all pods share. The founders are always pods 1 to 3, so it does not depend on `replicas`.
*/}}
{{- define "kv.ownSettings" -}}
node: {data_dir: /data}
cluster:
  nodes:
    {{- range list 1 2 3 }}
    - {id: {{ . }}, peer: {{ include "kv.addresses" (list $ (list .) 7400) | quote }}}
    {{- end }}
resp: {listen: "0.0.0.0:6400", tls: true}
resp_sentinel: {listen: "0.0.0.0:6420"}
http: {listen: "0.0.0.0:8080", tls: true}
grpc: {listen: "0.0.0.0:9080", tls: true}
peer: {listen: "0.0.0.0:7400", tls: true}
# A separate listener, so that probes get through even at the limit of client connections.
metrics: {listen: "0.0.0.0:9100"}
tls: {certificate: /run/kv/tls/tls.crt, key: /run/kv/tls/tls.key, ca: /run/kv/tls/ca.crt}
auth: {required: true, bootstrap_file: /run/kv/auth/administrator}
{{- end }}

{{- define "kv.settings" -}}
{{- $own := include "kv.ownSettings" . | fromYaml -}}
{{- range $section, $given := .Values.settings -}}
  {{- if kindIs "map" $given -}}
    {{- range $key, $_ := $given -}}
      {{- $path := printf "%s.%s" $section $key -}}
      {{- if or (hasKey (get $own $section | default dict) $key) (eq $key "advertise") (has $path (list "node.id" "node.zone" "cluster.join")) -}}
        {{- fail (printf "the chart sets %s itself; remove it from the value settings" $path) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{ mergeOverwrite (dict "logging" (dict "format" "json")) (deepCopy .Values.settings) $own | toYaml }}
{{- end }}
