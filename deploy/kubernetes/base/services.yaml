# For peer traffic. It also publishes pods that are not ready, because the cluster could not form otherwise.
apiVersion: v1
kind: Service
metadata:
  name: kv-peers
  namespace: kv
  labels: {app.kubernetes.io/name: kv}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: kv}
  ports:
    - {name: peer, port: 7400, targetPort: peer}
---
# For clients inside Kubernetes. Any ready node accepts any request.
apiVersion: v1
kind: Service
metadata:
  name: kv
  namespace: kv
  labels: {app.kubernetes.io/name: kv, app.kubernetes.io/component: client}
spec:
  selector: {app.kubernetes.io/name: kv}
  ports:
    - {name: resp, port: 6400, targetPort: resp}
    - {name: sentinel, port: 6420, targetPort: sentinel}
    - {name: http, port: 8080, targetPort: http}
    - {name: grpc, port: 9080, targetPort: grpc}
---
# For external clients: the Redis protocol on port 30000 of every host.
apiVersion: v1
kind: Service
metadata:
  name: kv-external
  namespace: kv
  labels: {app.kubernetes.io/name: kv}
spec:
  type: NodePort
  selector: {app.kubernetes.io/name: kv}
  ports:
    - {name: resp, port: 6400, targetPort: resp, nodePort: 30000}
    - {name: http, port: 8080, targetPort: http, nodePort: 30080}
    - {name: grpc, port: 9080, targetPort: grpc, nodePort: 30090}
