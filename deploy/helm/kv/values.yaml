# docs/operations/install.md explains installing, scaling and upgrading.

image:
  # Build the image from deploy/docker/Dockerfile, and push it to your registry.
  repository: kv
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes, at least 3. New nodes join the cluster. Surplus nodes hand over their data before they stop.
replicas: 3

# Spreads the pods, and the replicas of each key, over these values of the label topology.kubernetes.io/zone.
# The chart then creates a ClusterRole with which a pod reads the label of its host.
zones: []

# The numbers of pods that lost their volume. They rejoin as new replicas.
replace: []

etcd:
  # Serves etcd's API on port 2379, with TLS. Each user needs a grant that names the keyspace, such as rw:etcd:0:.
  enabled: false
  # A Secret whose key `ca.crt` verifies clients. Every client then needs a certificate. Do not use the nodes' CA.
  clientCASecret: ""

redisCluster:
  # Serves clients of Redis Cluster on port 6410, with TLS. They must be able to reach each pod by its name.
  enabled: false

# Any further settings of kvnode, as in config/kvnode.yaml. A change restarts the pods one at a time.
settings: {}

# Restarts the pods even if one of them is not ready, which can cost the cluster its majority.
forceRestart: false

# By default, a node uses half of the memory limit for its caches and buffers.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

# Kubernetes does not allow a change after the installation. To grow the volumes, edit their claims.
storage:
  size: 20Gi
  # Every write waits for a disk sync, so choose fast disks. Default: the cluster's default class.
  className: ""

# All nodes share one certificate. Unless you name another source, the chart creates it with a CA of its own.
tls:
  # The lifetime of the certificate. In its last third, `helm upgrade` or cert-manager renews it.
  days: 365
  # More names and addresses that clients use, such as those of a load balancer.
  extraHosts: []
  # Refuses the old ciphers that lack forward secrecy. If this is off, nodes warn when a client uses one.
  requireForwardSecrecy: true
  # A Secret with tls.crt, tls.key and ca.crt.
  existingSecret: ""
  # An issuer of cert-manager that supplies ca.crt, such as {name: kv-ca, kind: Issuer}.
  issuerRef: {}

auth:
  # A Secret whose key `administrator` holds name:password. Default: the user admin with a random password.
  existingSecret: ""

backups:
  # s3://bucket/prefix, or a folder directly under /backups. If it is empty, the chart schedules no backups.
  destination: ""
  # How often a backup is taken, and how long it is kept. Default: as in `kvctl snapshot schedule`.
  every: ""
  keep: ""
  # A Secret whose key `key` holds the encryption key. Keep a copy outside Kubernetes.
  keySecret: ""
  # A ReadWriteMany claim that all pods mount at /backups.
  existingClaim: ""
  s3:
    endpoint: ""
    region: ""
    # A Secret whose key `credentials` holds a file in the format of ~/.aws/credentials.
    credentialsSecret: ""
    # A Secret whose key `ca.crt` verifies the server. Default: the public CAs.
    caSecret: ""
  # More flags for `kvctl snapshot schedule`, such as ["--rate", "50"].
  extraArgs: []

monitoring:
  # Creates a user that can read metrics but no keys, and the objects below.
  enabled: false
  # A Secret whose keys `username` and `password` hold that user. Default: prometheus with a random password.
  existingSecret: ""
  # These two need the Prometheus operator.
  serviceMonitor: true
  rules: true
  # A ConfigMap with the label grafana_dashboard, which Grafana's sidecar loads.
  dashboards: true
  # The labels by which your Prometheus selects objects, such as {release: kube-prometheus-stack}.
  labels: {}
  # The metrics' label `job`. Clusters that share a Prometheus need different values.
  job: kv
  interval: 15s

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  # Closes the peer port to everything but the nodes.
  enabled: true
  # Who may connect as a client, in the form of a NetworkPolicy's `from`. Default: anyone.
  clients: []

# Two nodes on one host fail together. Choose `preferred` only for trials, as with kind.
hostAntiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# More variables for kvnode, in the form of a container's `env`.
extraEnv: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

clusterDomain: cluster.local
# Default: the release's name, followed by -kv unless it contains kv.
fullnameOverride: ""
