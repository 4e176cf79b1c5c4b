apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
automountServiceAccountToken: false
{{- if .Values.zones }}
{{- $role := printf "%s:%s:zone" .Release.Namespace (include "kv.name" .) }}
---
# Only the init container that reads the host's zone gets a token.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $role }}
  labels:
    {{- include "kv.releaseLabels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $role }}
  labels:
    {{- include "kv.releaseLabels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "kv.name" . }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
