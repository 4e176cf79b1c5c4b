# One StatefulSet for all zones, because several would restart their pods at the same time.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
  # The next upgrade compares its values with these.
  annotations:
    kv/replicas: {{ .Values.replicas | quote }}
    kv/pod: {{ include "kv.nodePod" . | fromYaml | toJson | sha256sum | quote }}
    kv/backups: {{ .Values.backups.destination | quote }}
spec:
  serviceName: {{ include "kv.name" . }}-peers
  replicas: {{ .Values.replicas }}
  # A pod's number is its node id.
  ordinals: {start: 1}
  # The founders need each other to become ready.
  podManagementPolicy: Parallel
  # A pod restarts after the previous one has caught up.
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      {{- include "kv.nodeLabels" . | nindent 6 }}
  template:
    {{- include "kv.nodePod" . | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
---
# Evict only one pod at a time, so that every group keeps a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "kv.nodeLabels" . | nindent 6 }}
