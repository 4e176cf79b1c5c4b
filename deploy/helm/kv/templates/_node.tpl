{{/* The template of a node's pod. Nothing in it may depend on `replicas`, or scaling would restart all pods. */}}
{{- define "kv.nodePod" -}}
{{- $name := include "kv.name" . -}}
{{- $selector := dict "matchLabels" (include "kv.nodeLabels" . | fromYaml) | toJson -}}
{{- $optionalPorts := include "kv.optionalPorts" . | fromYaml -}}
{{- $backups := .Values.backups -}}
{{- $backupSecrets := dict "key" $backups.keySecret "credentials" $backups.s3.credentialsSecret "ca.crt" $backups.s3.caSecret -}}
metadata:
  labels: {{ merge (include "kv.nodeLabels" . | fromYaml) .Values.podLabels | toJson }}
  annotations: {{ merge (dict "kv/settings" (include "kv.settings" . | sha256sum) "kubectl.kubernetes.io/default-container" "kvnode") .Values.podAnnotations | toJson }}
spec:
  {{- include "kv.pod" . | nindent 2 }}
  serviceAccountName: {{ $name }}
  # Enough time to hand over leadership, finish pending requests and close the files.
  terminationGracePeriodSeconds: 60
  affinity:
    podAntiAffinity:
      {{- if eq .Values.hostAntiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution:
        - {labelSelector: {{ $selector }}, topologyKey: kubernetes.io/hostname}
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm: {labelSelector: {{ $selector }}, topologyKey: kubernetes.io/hostname}
      {{- end }}
    {{- with .Values.zones }}
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions:
              - {key: topology.kubernetes.io/zone, operator: In, values: {{ toJson . }}}
    {{- end }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      labelSelector: {{ $selector }}
      maxSkew: 1
      {{- if .Values.zones }}
      minDomains: {{ len .Values.zones }}
      whenUnsatisfiable: DoNotSchedule
      {{- else }}
      whenUnsatisfiable: ScheduleAnyway
      {{- end }}
  {{- if .Values.zones }}
  initContainers:
    - name: zone
      {{- include "kv.container" . | nindent 6 }}
      {{- include "kv.smallResources" . | nindent 6 }}
      args: [--kubernetes-node, $(HOST_NAME), --zone-file, /run/kv/zone/zone]
      env:
        - {name: HOST_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      volumeMounts:
        - {name: zone, mountPath: /run/kv/zone}
        - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
  {{- end }}
  containers:
    - name: kvnode
      {{- include "kv.container" . | nindent 6 }}
      command: [/usr/bin/kvnode, --config, /etc/kv/$(POD_NAME).yaml]
      {{- if .Values.zones }}
      args: [--zone-file, /run/kv/zone/zone]
      {{- end }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: KVNODE_NODE_ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
        {{- range $listener, $port := merge (dict "resp" 6400 "resp-sentinel" 6420 "http" 8080 "grpc" 9080 "peer" 7400) $optionalPorts }}
        {{- $variable := printf "KVNODE_%s_ADVERTISE" (replace "-" "_" $listener | upper) }}
        {{- if not (contains (quote $variable) (toJson $.Values.extraEnv)) }}
        - {name: {{ $variable }}, value: "$(POD_NAME).{{ include "kv.podDomain" $ }}:{{ $port }}"}
        {{- end }}
        {{- end }}
        {{- include "kv.kvctlEnv" . | nindent 8 }}
        {{- range .Values.extraEnv }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - {name: resp, containerPort: 6400}
        - {name: sentinel, containerPort: 6420}
        - {name: http, containerPort: 8080}
        - {name: grpc, containerPort: 9080}
        - {name: peer, containerPort: 7400}
        - {name: metrics, containerPort: 9100}
        {{- range $listener, $port := $optionalPorts }}
        - {name: {{ $listener }}, containerPort: {{ $port }}}
        {{- end }}
      # Allow up to ten minutes for replaying a large log.
      startupProbe:
        httpGet: {path: /livez, port: metrics, scheme: HTTPS}
        periodSeconds: 2
        failureThreshold: 300
      livenessProbe:
        httpGet: {path: /livez, port: metrics, scheme: HTTPS}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: metrics, scheme: HTTPS}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 2
      lifecycle:
        preStop:
          exec:
            # Hands over leadership, then gives Services time to drop this pod.
            command: [/usr/bin/kvnode, --config, /etc/kv/kvnode.yaml, --probe, hand-over]
      resources: {{ toJson .Values.resources }}
      # Whole directories, so that a changed Secret takes effect without a restart.
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: config, mountPath: /etc/kv, readOnly: true}
        - {name: tls, mountPath: /run/kv/tls, readOnly: true}
        - {name: auth, mountPath: /run/kv/auth, readOnly: true}
        {{- if (.Values.etcd).clientCASecret }}
        - {name: etcd-clients, mountPath: /run/kv/etcd-clients, readOnly: true}
        {{- end }}
        {{- if .Values.zones }}
        - {name: zone, mountPath: /run/kv/zone, readOnly: true}
        {{- end }}
        {{- if values $backupSecrets | compact }}
        - {name: backup-secrets, mountPath: /run/kv/backups, readOnly: true}
        {{- end }}
        {{- if $backups.existingClaim }}
        - {name: backups, mountPath: /backups}
        {{- end }}
  volumes:
    - {name: config, configMap: {name: {{ $name }}}}
    - {name: tls, secret: {secretName: {{ include "kv.tlsSecret" . | quote }}, defaultMode: 0440}}
    - {name: auth, secret: {secretName: {{ include "kv.authSecret" . | quote }}, defaultMode: 0440}}
    {{- with (.Values.etcd).clientCASecret }}
    - {name: etcd-clients, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
    {{- end }}
    {{- if .Values.zones }}
    - {name: zone, emptyDir: {}}
    - name: token
      projected:
        sources:
          - serviceAccountToken: {path: token, expirationSeconds: 600}
          - configMap: {name: kube-root-ca.crt}
    {{- end }}
    {{- if values $backupSecrets | compact }}
    - name: backup-secrets
      projected:
        defaultMode: 0440
        sources:
          {{- range $key, $secret := $backupSecrets }}
          {{- if $secret }}
          - secret: {name: {{ quote $secret }}, items: [{key: {{ $key }}, path: {{ $key }}}]}
          {{- end }}
          {{- end }}
    {{- end }}
    {{- with $backups.existingClaim }}
    - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
    {{- end }}
{{- end }}
