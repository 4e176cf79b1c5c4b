# Scrapes the three nodes of deploy/docker/compose.yaml. For other setups, edit the targets or see deploy/kubernetes.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - rules.yml

scrape_configs:
  - job_name: kv
    scheme: https
    tls_config:
      ca_file: /run/kv/ca.pem
    # This user has no grants, so it can read metrics but no keys.
    basic_auth:
      username: prometheus
      password_file: /run/kv/password
    static_configs:
      - targets: ["kv1:8080", "kv2:8080", "kv3:8080"]
