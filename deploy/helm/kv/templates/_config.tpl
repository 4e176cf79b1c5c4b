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
# A separate listener, so that the NetworkPolicy can admit probes and Prometheus without admitting clients.
metrics: {listen: "0.0.0.0:9100"}
tls: {certificate: /run/kv/tls/tls.crt, key: /run/kv/tls/tls.key, ca: /run/kv/tls/ca.crt{{ if eq (toString .Values.tls.requireForwardSecrecy) "false" }}, require_forward_secrecy: false{{ end }}}
auth: {required: true, bootstrap_file: /run/kv/auth/administrator}
{{- if (.Values.redisCluster).enabled }}
resp_cluster: {listen: "0.0.0.0:6410"}
{{- end }}
{{- if (.Values.etcd).enabled }}
etcd:
  listen: "0.0.0.0:2379"
  tls: true
  {{- if .Values.etcd.clientCASecret }}
  client_ca: /run/kv/etcd-clients/ca.crt
  {{- end }}
{{- end }}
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

{{/* The ports of the optional listeners that other pods can reach, by name. `settings` can turn them on too. */}}
{{- define "kv.optionalPorts" -}}
{{- range $section, $given := pick (include "kv.settings" . | fromYaml) "etcd" "resp_cluster" }}
{{- $address := toString ($given).listen }}
{{- if and (regexMatch ":[1-9][0-9]*$" $address) (not (regexMatch `^(127\.|localhost:|\[::1\])` $address)) }}
{{ replace "_" "-" $section }}: {{ splitList ":" $address | last | quote }}
{{- end }}
{{- end }}
{{- end }}
