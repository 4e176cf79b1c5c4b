# One node for one machine. Every other setting has its default: see kvnode.yaml.
node:
  id: 1
  data_dir: data/single
resp:
  listen: 127.0.0.1:6400
resp_sentinel:
  listen: 127.0.0.1:6420
http:
  listen: 127.0.0.1:8080
grpc:
  listen: 127.0.0.1:9080
peer:
  listen: 127.0.0.1:7400
