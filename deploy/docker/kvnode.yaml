# The image's default configuration: data in /data, listeners on all addresses. Override it with environment variables
# (KVNODE_NODE_ID, KVNODE_CLUSTER_NODES), or mount another file over this one.
#
# A node does not start with this file alone, because these listeners need TLS and authentication. compose.yaml enables
# both. To try an insecure node that only this machine can reach:
#   docker run -e KVNODE_INSECURE=true -p 127.0.0.1:6400:6400 kv
node:
  id: 1
  data_dir: /data
resp:
  listen: 0.0.0.0:6400
  advertise: 127.0.0.1:6400
http:
  listen: 0.0.0.0:8080
  advertise: 127.0.0.1:8080
grpc:
  listen: 0.0.0.0:9080
  advertise: 127.0.0.1:9080
peer:
  listen: 0.0.0.0:7400
  advertise: 127.0.0.1:7400
logging:
  format: json
