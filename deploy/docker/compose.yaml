# Three secured nodes, Prometheus and Grafana:
#   scripts/secrets compose
#   docker build -f deploy/docker/Dockerfile -t kv .
#   docker compose -f deploy/docker/compose.yaml up
# Ports: Redis 6401-6403, Sentinel 6421-6423, HTTP 8081-8083, gRPC 9081-9083 (all with TLS), Prometheus 9090, Grafana 3000.
# The dashboards need no login. The kv administrator's password is in deploy/secrets/compose/kv1/password.
name: kv

x-node: &node
  image: kv
  # The image is built locally and shared by all nodes.
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s
  ulimits: {nofile: 65536}

x-cluster: &cluster
  KVNODE_CLUSTER_NODES: "1=kv1:7400,2=kv2:7400,3=kv3:7400"
  KVNODE_RESP_SENTINEL_LISTEN: "0.0.0.0:6420"
  KVNODE_RESP_TLS: "true"
  KVNODE_HTTP_TLS: "true"
  KVNODE_GRPC_TLS: "true"
  KVNODE_PEER_TLS: "true"
  KVNODE_TLS_CERTIFICATE: /run/kv/node.pem
  KVNODE_TLS_KEY: /run/kv/node.key
  KVNODE_TLS_CA: /run/kv/ca.pem
  KVNODE_AUTH_REQUIRED: "true"
  KVNODE_AUTH_BOOTSTRAP_FILE: /run/kv/administrator

# Also used by `docker compose exec kv1 kvctl status --password-file /run/kv/password`.
x-kvctl: &kvctl
  KVCTL_ENDPOINTS: "kv1:6400,kv2:6400,kv3:6400"
  KVCTL_HTTP_ENDPOINTS: "kv1:8080,kv2:8080,kv3:8080"
  KVCTL_CA: /run/kv/ca.pem
  KVCTL_USER: admin

services:
  kv1:
    <<: *node
    environment:
      <<: [*cluster, *kvctl]
      KVNODE_NODE_ID: "1"
      KVNODE_PEER_ADVERTISE: "kv1:7400"
      KVNODE_RESP_ADVERTISE: "127.0.0.1:6401"
      KVNODE_RESP_SENTINEL_ADVERTISE: "127.0.0.1:6421"
      KVNODE_HTTP_ADVERTISE: "127.0.0.1:8081"
      KVNODE_GRPC_ADVERTISE: "127.0.0.1:9081"
    volumes:
      - kv1:/data
      - {type: bind, source: ../secrets/compose/kv1, target: /run/kv, read_only: true, bind: {create_host_path: false}}
    ports: ["127.0.0.1:6401:6400", "127.0.0.1:6421:6420", "127.0.0.1:8081:8080", "127.0.0.1:9081:9080"]
  kv2:
    <<: *node
    environment:
      <<: [*cluster, *kvctl]
      KVNODE_NODE_ID: "2"
      KVNODE_PEER_ADVERTISE: "kv2:7400"
      KVNODE_RESP_ADVERTISE: "127.0.0.1:6402"
      KVNODE_RESP_SENTINEL_ADVERTISE: "127.0.0.1:6422"
      KVNODE_HTTP_ADVERTISE: "127.0.0.1:8082"
      KVNODE_GRPC_ADVERTISE: "127.0.0.1:9082"
    volumes:
      - kv2:/data
      - {type: bind, source: ../secrets/compose/kv2, target: /run/kv, read_only: true, bind: {create_host_path: false}}
    ports: ["127.0.0.1:6402:6400", "127.0.0.1:6422:6420", "127.0.0.1:8082:8080", "127.0.0.1:9082:9080"]
  kv3:
    <<: *node
    environment:
      <<: [*cluster, *kvctl]
      KVNODE_NODE_ID: "3"
      KVNODE_PEER_ADVERTISE: "kv3:7400"
      KVNODE_RESP_ADVERTISE: "127.0.0.1:6403"
      KVNODE_RESP_SENTINEL_ADVERTISE: "127.0.0.1:6423"
      KVNODE_HTTP_ADVERTISE: "127.0.0.1:8083"
      KVNODE_GRPC_ADVERTISE: "127.0.0.1:9083"
    volumes:
      - kv3:/data
      - {type: bind, source: ../secrets/compose/kv3, target: /run/kv, read_only: true, bind: {create_host_path: false}}
    ports: ["127.0.0.1:6403:6400", "127.0.0.1:6423:6420", "127.0.0.1:8083:8080", "127.0.0.1:9083:9080"]
  # Creates the user for Prometheus, unless it exists, and exits.
  users:
    <<: *node
    restart: on-failure:5
    healthcheck: {disable: true}
    entrypoint: [/usr/bin/kvctl, user, add, prometheus, --if-missing]
    command: [--new-password-file, /run/kv/prometheus, --password-file, /run/kv/password]
    environment: *kvctl
    volumes:
      - {type: bind, source: ../secrets/compose/kv1, target: /run/kv, read_only: true, bind: {create_host_path: false}}
    depends_on:
      kv1: {condition: service_healthy}
      kv2: {condition: service_healthy}
      kv3: {condition: service_healthy}
  prometheus:
    image: prom/prometheus:v2.53.0
    restart: unless-stopped
    volumes:
      - ../prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/rules.yml:/etc/prometheus/rules.yml:ro
      - prometheus:/prometheus
      - {type: bind, source: ../secrets/compose/prometheus, target: /run/kv, read_only: true, bind: {create_host_path: false}}
    ports: ["127.0.0.1:9090:9090"]
  grafana:
    image: grafana/grafana:11.1.0
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      # The password of Grafana's admin user.
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/kv/password
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/overview.json
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - ../grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana
      - {type: bind, source: ../secrets/compose/grafana, target: /run/kv, read_only: true, bind: {create_host_path: false}}
    ports: ["127.0.0.1:3000:3000"]
    depends_on: [prometheus]

volumes: {kv1: {}, kv2: {}, kv3: {}, prometheus: {}, grafana: {}}
