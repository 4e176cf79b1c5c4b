# Three nodes, kv-1 to kv-3. Ordinals start at 1, so that they equal the node ids (Kubernetes 1.28 or newer).
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
  namespace: kv
  labels: {app.kubernetes.io/name: kv}
spec:
  serviceName: kv-peers
  replicas: 3
  ordinals: {start: 1}
  # Start all pods together, because nodes need each other to become ready.
  podManagementPolicy: Parallel
  # Update one pod at a time, after the previous one is ready again.
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {app.kubernetes.io/name: kv}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kv}
    spec:
      # Enough time to hand over leadership, finish pending requests and close the files.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # kvnode reads settings from the environment, so keep unrelated Service variables out of it.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          # Two nodes on one host would fail together. ../single-host removes this rule.
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels: {app.kubernetes.io/name: kv}
              topologyKey: kubernetes.io/hostname
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: kv}
                topologyKey: topology.kubernetes.io/zone
      containers:
        - name: kvnode
          image: kv:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: KVNODE_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            # If your Kubernetes copies the host's zone label to its pods, this spreads replicas over the zones:
            # - name: KVNODE_NODE_ZONE
            #   valueFrom:
            #     fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: KVNODE_PEER_ADVERTISE
              value: "$(POD_NAME).kv-peers.kv.svc.cluster.local:7400"
            - name: KVNODE_RESP_ADVERTISE
              value: "$(POD_NAME).kv-peers.kv.svc.cluster.local:6400"
            - name: KVNODE_RESP_SENTINEL_ADVERTISE
              value: "$(POD_NAME).kv-peers.kv.svc.cluster.local:6420"
            - name: KVNODE_HTTP_ADVERTISE
              value: "$(POD_NAME).kv-peers.kv.svc.cluster.local:8080"
            - name: KVNODE_GRPC_ADVERTISE
              value: "$(POD_NAME).kv-peers.kv.svc.cluster.local:9080"
            - name: KVNODE_TLS_CERTIFICATE
              value: "/run/kv/$(POD_NAME).pem"
            - name: KVNODE_TLS_KEY
              value: "/run/kv/$(POD_NAME).key"
            # For `kubectl -n kv exec kv-1 -- kvctl status --password-file /run/kv/password`.
            - name: KVCTL_ENDPOINTS
              value: "kv-1.kv-peers:6400,kv-2.kv-peers:6400,kv-3.kv-peers:6400"
            - name: KVCTL_HTTP_ENDPOINTS
              value: "kv-1.kv-peers:8080,kv-2.kv-peers:8080,kv-3.kv-peers:8080"
            - name: KVCTL_CA
              value: /run/kv/ca.pem
            - name: KVCTL_USER
              value: admin
          ports:
            - {name: resp, containerPort: 6400}
            - {name: sentinel, containerPort: 6420}
            - {name: http, containerPort: 8080}
            - {name: grpc, containerPort: 9080}
            - {name: peer, containerPort: 7400}
            - {name: metrics, containerPort: 9100}
          # Allow up to ten minutes for replaying a large log.
          startupProbe:
            httpGet: {path: /livez, port: metrics, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                # Hands over leadership, then gives Services time to drop this pod. If the node is re-elected meanwhile,
                # SIGTERM hands over again. The hook logs in with auth.bootstrap_file.
                command: ["/usr/bin/kvnode", "--config", "/etc/kv/kvnode.yaml", "--probe", "hand-over"]
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/kv, readOnly: true}
            # Mount the whole directory, so that a renewed Secret takes effect without a restart.
            - {name: secrets, mountPath: /run/kv, readOnly: true}
      volumes:
        - name: config
          configMap: {name: kv}
        # Created by scripts/secrets. If it is missing, the pod waits and reports that in its events.
        - name: secrets
          secret: {secretName: kv-nodes, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
