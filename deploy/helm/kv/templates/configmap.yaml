apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
data:
  # For the preStop hook, whose command cannot contain the pod's name.
  kvnode.yaml: |
    {{- include "kv.settings" . | nindent 4 }}
  {{- range $number := untilStep 1 (add1 .Values.replicas | int) 1 }}
  {{- $settings := include "kv.settings" $ | fromYaml }}
  {{- if or (gt $number 3) (has (toString $number) (toStrings $.Values.replace)) }}
  {{- $_ := set $settings.cluster "join" (include "kv.addresses" (list $ (without (list 1 2 3) $number) 7400)) }}
  {{- end }}
  {{ include "kv.name" $ }}-{{ $number }}.yaml: |
    {{- toYaml $settings | nindent 4 }}
  {{- end }}
