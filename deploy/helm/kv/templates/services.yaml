{{- $optionalPorts := include "kv.optionalPorts" . | fromYaml -}}
# Gives each pod its name. It also publishes pods that are not ready, because the cluster could not form otherwise.
apiVersion: v1
kind: Service
metadata:
  {{- include "kv.metadata" (list . "-peers") | nindent 2 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "kv.nodeLabels" . | nindent 4 }}
  ports:
    - {name: peer, port: 7400, targetPort: peer}
    - {name: metrics, port: 9100, targetPort: metrics}
---
# For clients. Any ready node accepts any request.
apiVersion: v1
kind: Service
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "kv.nodeLabels" . | nindent 4 }}
  ports:
    - {name: resp, port: 6400, targetPort: resp}
    - {name: sentinel, port: 6420, targetPort: sentinel}
    - {name: http, port: 8080, targetPort: http}
    - {name: grpc, port: 9080, targetPort: grpc}
    {{- range $listener, $port := $optionalPorts }}
    - {name: {{ $listener }}, port: {{ $port }}, targetPort: {{ $listener }}}
    {{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kv.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}]
      from:
        - podSelector:
            matchLabels:
              {{- include "kv.nodeLabels" . | nindent 14 }}
    - ports: [{port: 6400}, {port: 6420}, {port: 8080}, {port: 9080}{{ range $optionalPorts }}, {port: {{ . }}}{{ end }}]
      {{- with .Values.networkPolicy.clients }}
      from:
        # The chart's jobs, and kvctl in the nodes' pods.
        - podSelector:
            matchLabels:
              {{- include "kv.releaseLabels" $ | nindent 14 }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
    # This port serves only probes and metrics, and metrics need a login.
    - ports: [{port: 9100}]
{{- end }}
