{{- $monitoring := .Values.monitoring }}
{{- if $monitoring.enabled }}
{{- if $monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "kv.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: metrics
      scheme: https
      interval: {{ $monitoring.interval }}
      tlsConfig:
        ca:
          secret: {name: {{ include "kv.tlsSecret" . | quote }}, key: ca.crt}
        serverName: {{ include "kv.name" . }}-1.{{ include "kv.podDomain" . }}
      basicAuth:
        username: {name: {{ include "kv.monitoringSecret" . | quote }}, key: username}
        password: {name: {{ include "kv.monitoringSecret" . | quote }}, key: password}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $monitoring.job }}}
        # Unlike its address, a pod's name survives a restart.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if $monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/rules.yml" | required "files/rules.yml is missing; use the chart from `make dist`" | replace `job="kv"` (printf `job="%s"` $monitoring.job) | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kv.metadata" (list . "-dashboards") | nindent 2 }}
    grafana_dashboard: "1"
data:
  {{- range $path, $content := .Files.Glob "files/dashboards/*.json" }}
  {{ include "kv.name" $ }}-{{ base $path }}: {{ toString $content | replace `job=\"kv\"` (printf `job=\"%s\"` $monitoring.job) | toJson }}
  {{- end }}
{{- end }}
{{- end }}
