{{- $before := get (include "kv.installed" . | fromYaml) "kv/replicas" | default 0 | int }}
{{- $steps := list }}
{{- range untilStep (add1 .Values.replicas | int) (add1 $before | int) 1 }}
  {{- $steps = prepend $steps (dict "name" (printf "remove-%d" .) "args" (list "member" "remove" . "--wait" "--wait-timeout" "24h")) }}
{{- end }}
{{- if $steps }}
# Moves the data off the surplus nodes before the upgrade deletes their pods.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kv.metadata" (list . "-leave") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- include "kv.job" (list . $steps) | nindent 2 }}
{{- end }}
