# For clusters with the Prometheus operator. kube-prometheus-stack selects this object only if the label `release`
# matches its Helm release name. The NetworkPolicy requires the label kv-monitoring=true on Prometheus's namespace.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: kv
  namespace: kv
  labels: {app.kubernetes.io/name: kv, release: kube-prometheus-stack}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {app.kubernetes.io/name: kv, app.kubernetes.io/component: client}
  endpoints:
    - port: http
      path: /metrics
      scheme: https
      tlsConfig:
        ca:
          secret: {name: kv-prometheus, key: ca.pem}
        serverName: kv
      basicAuth:
        username: {name: kv-prometheus, key: username}
        password: {name: kv-prometheus, key: password}
      interval: 5s
      scrapeTimeout: 4s
