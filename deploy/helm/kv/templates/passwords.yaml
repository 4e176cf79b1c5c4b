{{- /* The volumes outlive an uninstall, and the users are stored in them. So the passwords are kept too. */ -}}
{{- $name := include "kv.name" . }}
{{- if not .Values.auth.existingSecret }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (include "kv.authSecret" .) | dig "data" "administrator" "" }}
{{- if and (not $kept) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-1" $name)) }}
  {{- fail (printf "the claim data-%s-1 exists, but the Secret %s-auth with its password does not; set auth.existingSecret, or delete the claims to start empty" $name $name) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "kv.metadata" (list . "-auth") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  administrator: {{ $kept | default (printf "admin:%s" (randAlphaNum 32) | b64enc) | quote }}
{{- end }}
{{- if and .Values.monitoring.enabled (not .Values.monitoring.existingSecret) }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (include "kv.monitoringSecret" .) | dig "data" "password" "" }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "kv.metadata" (list . "-monitoring") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  username: {{ b64enc "prometheus" | quote }}
  password: {{ $kept | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
