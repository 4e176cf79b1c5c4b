apiVersion: v1
kind: ConfigMap
metadata:
  name: prometheus
  namespace: kv
data:
  prometheus.yml: |
    global:
      scrape_interval: 5s
      evaluation_interval: 5s
    rule_files: [/etc/prometheus/rules/rules.yml]
    scrape_configs:
      - job_name: kv
        scheme: https
        tls_config:
          ca_file: /run/kv/ca.pem
          # Pods are scraped by IP address, so verify the Service name, which is in every node's certificate.
          server_name: kv
        # This user has no grants, so it can read metrics but no keys.
        basic_auth:
          username: prometheus
          password_file: /run/kv/password
        kubernetes_sd_configs:
          - role: pod
            namespaces: {names: [kv]}
        relabel_configs:
          - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
            regex: kv;http
            action: keep
          - source_labels: [__meta_kubernetes_pod_name]
            target_label: instance
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: prometheus
  namespace: kv
  labels: {app.kubernetes.io/name: prometheus}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: prometheus}
  template:
    metadata:
      labels: {app.kubernetes.io/name: prometheus, kv-client: "true"}
    spec:
      serviceAccountName: prometheus
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        fsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: prometheus
          image: prom/prometheus:v2.53.0
          args:
            - --config.file=/etc/prometheus/prometheus.yml
            - --storage.tsdb.path=/prometheus
            - --storage.tsdb.retention.time=7d
          ports:
            - {name: web, containerPort: 9090}
          readinessProbe:
            httpGet: {path: /-/ready, port: web}
          resources:
            requests: {cpu: 200m, memory: 512Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/prometheus/prometheus.yml, subPath: prometheus.yml}
            - {name: rules, mountPath: /etc/prometheus/rules}
            - {name: data, mountPath: /prometheus}
            - {name: secrets, mountPath: /run/kv, readOnly: true}
      volumes:
        - name: config
          configMap: {name: prometheus}
        - name: rules
          configMap: {name: kv-rules}
        - name: data
          emptyDir: {}
        - name: secrets
          secret: {secretName: kv-prometheus, defaultMode: 0440}
---
apiVersion: v1
kind: Service
metadata:
  name: prometheus
  namespace: kv
spec:
  selector: {app.kubernetes.io/name: prometheus}
  ports:
    - {name: web, port: 9090, targetPort: web}
---
# Prometheus has no login, so allow only `kubectl port-forward` and pods labelled kv-monitoring=true, such as Grafana.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: prometheus
  namespace: kv
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: prometheus}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels: {kv-monitoring: "true"}
      ports:
        - {protocol: TCP, port: 9090}
