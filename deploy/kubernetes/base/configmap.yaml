# Settings shared by all pods. Per-pod settings are environment variables in the StatefulSet. If a setting is invalid,
# the pod exits and logs the line, the column and the expected value.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kv
  namespace: kv
data:
  kvnode.yaml: |
    node:
      id: 1
      data_dir: /data
    cluster:
      name: kv
      # The founding members. Do not add later nodes here; they use --join (docs/operations/install.md).
      nodes:
        - {id: 1, peer: "kv-1.kv-peers.kv.svc.cluster.local:7400"}
        - {id: 2, peer: "kv-2.kv-peers.kv.svc.cluster.local:7400"}
        - {id: 3, peer: "kv-3.kv-peers.kv.svc.cluster.local:7400"}
    resp:
      listen: 0.0.0.0:6400
      tls: true
    resp_sentinel:
      listen: 0.0.0.0:6420
    http:
      listen: 0.0.0.0:8080
      tls: true
    grpc:
      listen: 0.0.0.0:9080
      tls: true
    peer:
      listen: 0.0.0.0:7400
      tls: true
    # A separate listener, which serves only probes and metrics.
    metrics:
      listen: 0.0.0.0:9100
    # Files from the Secret kv-nodes. Environment variables select each pod's certificate and key.
    tls:
      ca: /run/kv/ca.pem
    auth:
      required: true
      bootstrap_file: /run/kv/administrator
    memory:
      limit: 768MiB
    logging:
      format: json
