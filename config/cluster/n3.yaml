# Node 3 of a cluster of three on one machine; n1.yaml, n2.yaml and n3.yaml belong together.
node:
  id: 3
  data_dir: data/n3
cluster:
  nodes:
    - {id: 1, peer: "127.0.0.1:7401"}
    - {id: 2, peer: "127.0.0.1:7402"}
    - {id: 3, peer: "127.0.0.1:7403"}
resp:
  listen: 127.0.0.1:6403
resp_cluster:
  listen: 127.0.0.1:6413
resp_sentinel:
  listen: 127.0.0.1:6423
http:
  listen: 127.0.0.1:8083
grpc:
  listen: 127.0.0.1:9083
peer:
  listen: 127.0.0.1:7403
