# Runs a load test from inside Kubernetes:
#   kubectl apply -f deploy/kubernetes/load-job.yaml && kubectl -n kv logs -f job/kv-load
# First create its user, who can access only the keys of redis-benchmark:
#   kubectl -n kv exec kv-1 -- kvctl user add load --grant rw:key: --grant rw:counter: \
#     --new-password-file /run/kv/load --password-file /run/kv/password
apiVersion: batch/v1
kind: Job
metadata:
  name: kv-load
  namespace: kv
spec:
  backoffLimit: 2
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {app.kubernetes.io/name: kv-load, kv-client: "true"}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: load
          image: redis:7-alpine
          command: ["redis-benchmark", "-h", "kv", "-p", "6400"]
          env:
            - name: KV_PASSWORD
              valueFrom:
                secretKeyRef: {name: kv-load, key: password}
          args: ["--tls", "--cacert", "/run/kv/ca.pem", "--user", "load", "-a", "$(KV_PASSWORD)",
                 "-t", "set,get,incr,mset", "-n", "500000", "-c", "64", "-d", "256", "-r", "100000"]
          resources:
            requests: {cpu: 500m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /run/kv, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: kv-load
            items: [{key: ca.pem, path: ca.pem}]
