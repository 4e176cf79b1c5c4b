# Only kv nodes can reach port 7400. Clients can reach 6400, 6420, 8080 and 9080 from pods labelled kv-client=true, or
# through the NodePort. Prometheus can connect from namespaces labelled kv-monitoring=true.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kv
  namespace: kv
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: kv}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: kv}
      ports:
        - {protocol: TCP, port: 7400}
    - from:
        - podSelector: {}
        - namespaceSelector: {}
          podSelector:
            matchLabels: {kv-client: "true"}
        # NodePort traffic comes from host addresses. Enter your hosts' network here, not the pod network.
        - ipBlock: {cidr: 10.0.0.0/8}
      ports:
        - {protocol: TCP, port: 6400}
        - {protocol: TCP, port: 6420}
        - {protocol: TCP, port: 8080}
        - {protocol: TCP, port: 9080}
    - from:
        - namespaceSelector:
            matchLabels: {kv-monitoring: "true"}
      ports:
        - {protocol: TCP, port: 8080}
