# Node 1 of a secured cluster of three. `kvctl init` writes such a file for each host; see "Three hosts" in
# docs/operations/install.md.
node:
  id: 1
  data_dir: /var/lib/kv
  # Hosts that can fail together get the same zone (docs/operations/placement.md).
  # zone: rack-a
cluster:
  nodes:
    - {id: 1, peer: "kv1.example.net:7400"}
    - {id: 2, peer: "kv2.example.net:7400"}
    - {id: 3, peer: "kv3.example.net:7400"}
resp:
  listen: 0.0.0.0:6400
  advertise: kv1.example.net:6400
  tls: true
# For clients of Redis Sentinel (docs/use/sentinel.md). resp.tls applies here too.
resp_sentinel:
  listen: 0.0.0.0:6420
  advertise: kv1.example.net:6420
http:
  listen: 0.0.0.0:8080
  advertise: kv1.example.net:8080
  tls: true
grpc:
  listen: 0.0.0.0:9080
  advertise: kv1.example.net:9080
  tls: true
peer:
  listen: 0.0.0.0:7400
  advertise: kv1.example.net:7400
  tls: true
tls:
  certificate: /etc/kv/node.pem
  key: /etc/kv/node.key
  ca: /etc/kv/ca.pem
auth:
  required: true
  bootstrap_file: /etc/kv/administrator
