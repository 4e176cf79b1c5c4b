{{- /* Refuses values that contradict each other, and upgrades that would harm the running cluster. */ -}}
{{- $name := include "kv.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $replicas := int .Values.replicas }}

{{- if and .Values.tls.existingSecret .Values.tls.issuerRef }}
  {{- fail "tls.existingSecret and tls.issuerRef both name a source of the certificate; remove one" }}
{{- end }}
{{- if and (hasPrefix "/" .Values.backups.destination) (not .Values.backups.existingClaim) }}
  {{- fail "backups.destination is a folder, which all pods must share; set backups.existingClaim to a ReadWriteMany claim" }}
{{- end }}
{{- if and (.Values.etcd).clientCASecret (not (.Values.etcd).enabled) }}
  {{- fail "etcd.clientCASecret has no effect on its own; set etcd.enabled=true" }}
{{- end }}
{{- range .Values.replace }}
  {{- if gt (int .) $replicas }}
    {{- fail (printf "replace names pod %v, but there are only %d replicas; remove that number" . $replicas) }}
  {{- end }}
{{- end }}

{{- $installed := include "kv.installed" . | fromYaml }}
{{- $before := get $installed "kv/replicas" | default 0 | int }}
{{- if $before }}
  {{- range untilStep (add1 $before | int) (add1 $replicas | int) 1 }}
    {{- $claim := printf "data-%s-%d" $name . }}
    {{- if lookup "v1" "PersistentVolumeClaim" $namespace $claim }}
      {{- fail (printf "the claim %s holds the data of a removed node, which cannot join again; run: kubectl -n %s delete pvc %s" $claim $namespace $claim) }}
    {{- end }}
  {{- end }}

  {{- /* Kubernetes restarts from the highest number down, and does not wait for unready pods with lower numbers. */}}
  {{- if and (not .Values.forceRestart) (ne (get $installed "kv/pod") (include "kv.nodePod" . | fromYaml | toJson | sha256sum)) }}
    {{- $unready := "" }}
    {{- range untilStep 1 (min $before $replicas | add1 | int) 1 }}
      {{- $pod := printf "%s-%d" $name . }}
      {{- $isReady := false }}
      {{- range lookup "v1" "Pod" $namespace $pod | dig "status" "conditions" list }}
        {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
      {{- end }}
      {{- if not $isReady }}
        {{- $unready = $pod }}
      {{- else if $unready }}
        {{- fail (printf "this upgrade would restart %s while %s is not ready, which can stop the cluster; repair that pod first, or set forceRestart=true" $pod $unready) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
