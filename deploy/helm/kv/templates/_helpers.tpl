{{/* Short enough for the longest suffix, which is that of a job. */}}
{{- define "kv.name" -}}
{{- $name := contains "kv" .Release.Name | ternary .Release.Name (printf "%s-kv" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{- define "kv.releaseLabels" -}}
app.kubernetes.io/name: kv
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kv.nodeLabels" -}}
{{ include "kv.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* An object's name, namespace and labels. Takes the root and the name's suffix. */}}
{{- define "kv.metadata" -}}
{{- $ := first . -}}
name: {{ include "kv.name" $ }}{{ last . }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "kv.releaseLabels" $ | nindent 2 }}
  app.kubernetes.io/version: {{ $.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ $.Release.Service }}
{{- end }}

{{/* The domain under which each pod has its name. */}}
{{- define "kv.podDomain" -}}
{{ include "kv.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The addresses of some pods, separated by commas. Takes the root, the pods' numbers and a port. */}}
{{- define "kv.addresses" -}}
{{- $ := first . -}}
{{- $port := last . -}}
{{- range $index, $number := index . 1 -}}
{{ if $index }},{{ end }}{{ include "kv.name" $ }}-{{ $number }}.{{ include "kv.podDomain" $ }}:{{ $port }}
{{- end -}}
{{- end }}

{{- define "kv.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-%s" (include "kv.name" .) (empty .Values.tls.issuerRef | ternary "tls" "issued")) }}
{{- end }}

{{- define "kv.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "kv.name" .)) }}
{{- end }}

{{- define "kv.monitoringSecret" -}}
{{ .Values.monitoring.existingSecret | default (printf "%s-monitoring" (include "kv.name" .)) }}
{{- end }}

{{/* What the certificate must name, as the lists `names` and `addresses`. */}}
{{- define "kv.hosts" -}}
{{- $service := printf "%s.%s" (include "kv.name" .) .Release.Namespace -}}
{{- $names := list (printf "*.%s" (include "kv.podDomain" .)) (include "kv.name" .) $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service .Values.clusterDomain) "localhost" -}}
{{- $addresses := list "127.0.0.1" -}}
{{- range .Values.tls.extraHosts -}}
  {{- if regexMatch "^[0-9.]+$|:" . -}}
    {{- $addresses = append $addresses . -}}
  {{- else -}}
    {{- $names = append $names (lower . | trimSuffix ".") -}}
  {{- end -}}
{{- end -}}
{{ dict "names" (uniq $names) "addresses" (uniq $addresses) | toYaml }}
{{- end }}

{{/* The annotations of the installed StatefulSet. They are empty at an installation, and under `helm template`. */}}
{{- define "kv.installed" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kv.name" .) | dig "metadata" "annotations" dict | toYaml }}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "kv.pod" -}}
automountServiceAccountToken: false
# kvnode reads settings from the environment, so keep the variables of Services out of it.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "kv.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "kv.smallResources" -}}
resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}
{{- end }}

{{- define "kv.kvctlEnv" -}}
- {name: KVCTL_ENDPOINTS, value: {{ include "kv.addresses" (list . (list 1 2 3) 6400) | quote }}}
- {name: KVCTL_HTTP_ENDPOINTS, value: {{ include "kv.addresses" (list . (list 1 2 3) 8080) | quote }}}
- {name: KVCTL_CA, value: /run/kv/tls/ca.crt}
{{- end }}
