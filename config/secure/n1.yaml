# Node 1 of a secured three-node cluster: TLS on every listener, mutual TLS between nodes, and required login. Run
# scripts/certificates first; see docs/operations/security.md. n1.yaml, n2.yaml and n3.yaml belong together.
node:
  id: 1
  data_dir: data/secure-n1
cluster:
  name: secure
  nodes:
    - {id: 1, peer: "127.0.0.1:7401"}
    - {id: 2, peer: "127.0.0.1:7402"}
    - {id: 3, peer: "127.0.0.1:7403"}
resp:
  listen: 127.0.0.1:6401
  tls: true
# The listener for Redis Cluster clients. resp.tls applies here too.
resp_cluster:
  listen: 127.0.0.1:6411
http:
  listen: 127.0.0.1:8081
  tls: true
grpc:
  listen: 127.0.0.1:9081
  tls: true
peer:
  listen: 127.0.0.1:7401
  tls: true
tls:
  certificate: config/secure/certs/n1.pem
  key: config/secure/certs/n1.key
  ca: config/secure/certs/ca.pem
auth:
  required: true
  bootstrap_file: config/secure/certs/administrator
