{{- $steps := list }}
{{- range .Values.replace }}
  {{- $steps = append $steps (dict "name" (printf "replace-%v" .) "args" (list "member" "replace" . . (include "kv.addresses" (list $ (list .) 7400)) "--wait")) }}
{{- end }}
{{- range untilStep 4 (add1 .Values.replicas | int) 1 }}
  {{- $steps = append $steps (dict "name" (printf "add-%d" .) "args" (list "member" "add" . (include "kv.addresses" (list $ (list .) 7400)) "--wait")) }}
{{- end }}
{{- if $steps }}
{{- $spec := include "kv.job" (list . $steps) }}
# This is not a hook. `helm --wait` runs hooks once all pods are ready, but a new pod is ready only after it has joined.
# A job cannot be changed, so its name follows from its content.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kv.metadata" (list . (printf "-join-%s" (sha256sum $spec | trunc 8))) | nindent 2 }}
spec:
  {{- $spec | nindent 2 }}
{{- end }}
