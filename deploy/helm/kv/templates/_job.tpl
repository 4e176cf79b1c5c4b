{{/*
The spec of a job that runs kvctl commands in order. Takes the root and a list of steps, each with `name` and `args`.
The image has no shell, so all steps but the last are init containers. A failed step is repeated.
*/}}
{{- define "kv.job" -}}
{{- $ := first . -}}
{{- $steps := last . -}}
backoffLimit: 20
template:
  metadata:
    labels:
      {{- include "kv.releaseLabels" $ | nindent 6 }}
      app.kubernetes.io/component: job
  spec:
    {{- include "kv.pod" $ | nindent 4 }}
    restartPolicy: OnFailure
    {{- range $field, $part := dict "initContainers" (initial $steps) "containers" (list (last $steps)) }}
    {{- if $part }}
    {{ $field }}:
      {{- range $part }}
      - name: {{ .name }}
        {{- include "kv.container" $ | nindent 8 }}
        {{- include "kv.smallResources" $ | nindent 8 }}
        command: [/usr/bin/kvctl]
        args: {{ concat .args (list "--password-file" "/run/kv/auth/administrator") | toStrings | toJson }}
        env:
          {{- include "kv.kvctlEnv" $ | nindent 10 }}
          {{- if .monitors }}
          - {name: MONITORING_USER, valueFrom: {secretKeyRef: {name: {{ include "kv.monitoringSecret" $ | quote }}, key: username}}}
          {{- end }}
        volumeMounts:
          - {name: tls, mountPath: /run/kv/tls, readOnly: true}
          - {name: auth, mountPath: /run/kv/auth, readOnly: true}
          {{- if .monitors }}
          - {name: monitoring, mountPath: /run/kv/monitoring, readOnly: true}
          {{- end }}
      {{- end }}
    {{- end }}
    {{- end }}
    volumes:
      - {name: tls, secret: {secretName: {{ include "kv.tlsSecret" $ | quote }}, items: [{key: ca.crt, path: ca.crt}]}}
      - {name: auth, secret: {secretName: {{ include "kv.authSecret" $ | quote }}, defaultMode: 0440}}
      {{- range $steps }}
      {{- if .monitors }}
      - {name: monitoring, secret: {secretName: {{ include "kv.monitoringSecret" $ | quote }}, defaultMode: 0440}}
      {{- end }}
      {{- end }}
{{- end }}
