# Evict only one pod at a time, so that a majority keeps running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
  namespace: kv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: kv}
