{{- $steps := list }}
{{- if .Values.monitoring.enabled }}
  {{- $steps = append $steps (dict "name" "monitoring" "monitors" true "args" (list "user" "add" "$(MONITORING_USER)" "--if-missing" "--new-password-file" "/run/kv/monitoring/password")) }}
{{- end }}
{{- $backups := .Values.backups }}
{{- if $backups.destination }}
  {{- $args := list "snapshot" "schedule" $backups.destination }}
  {{- /* The nodes read these files, so the job does not mount them. */}}
  {{- $flags := dict
    "--every" $backups.every
    "--keep" $backups.keep
    "--key-file" (and $backups.keySecret "/run/kv/backups/key")
    "--s3-endpoint" $backups.s3.endpoint
    "--s3-region" $backups.s3.region
    "--s3-credentials" (and $backups.s3.credentialsSecret "/run/kv/backups/credentials")
    "--s3-ca" (and $backups.s3.caSecret "/run/kv/backups/ca.crt") }}
  {{- range $flag, $value := $flags }}
    {{- if $value }}{{ $args = concat $args (list $flag $value) }}{{ end }}
  {{- end }}
  {{- $steps = append $steps (dict "name" "backups" "args" (concat $args $backups.extraArgs)) }}
{{- else if get (include "kv.installed" . | fromYaml) "kv/backups" }}
  {{- /* A schedule that the chart did not make is left alone. */}}
  {{- $steps = append $steps (dict "name" "backups" "args" (list "snapshot" "schedule" "--off")) }}
{{- end }}
{{- if $steps }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kv.metadata" (list . "-setup") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- include "kv.job" (list . $steps) | nindent 2 }}
{{- end }}
