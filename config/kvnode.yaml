# Every setting of kvnode, with its default. A flag (--set raft.heartbeat=100ms) overrides the environment
# (KVNODE_RAFT_HEARTBEAT=100ms), which overrides this file, which overrides the defaults. Sizes are written in B, KiB,
# MiB, GiB or TiB and durations in ms, s, m or h; the unit is required. An unknown key is an error.
# `kvnode --print-config` shows every value and where it came from, except the values that the cluster stores.
# `kvctl config show` includes those. This file is generated from the code.
#
# `kvctl config set` changes a setting that is marked "Live" without a restart. With --persist, the cluster stores
# the value, which then overrides this file and the environment, but not a flag.

# Allows non-loopback listeners without TLS or authentication. Anyone who can reach such a listener can read
# and write.
# Takes true or false. Environment: KVNODE_INSECURE.
insecure: false

# This node.
node:
  # This node's id. Never reuse it for another host.
  # Takes a number from 1 to 9223372036854775807. Environment: KVNODE_NODE_ID.
  # Required.
  id: 1
  # The data directory, created if it is missing. A relative path starts at the working directory.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_NODE_DATA_DIR.
  # Required.
  data_dir: "data"
  # The rack or availability zone of this host. The cluster spreads the replicas of each group over the zones.
  # Takes text of 1 to 64 bytes. Environment: KVNODE_NODE_ZONE.
  # Default: The node shares a zone with no other node.
  # zone: "rack-a"

# The initial cluster. These settings are read when the data directory is created. Make later changes with kvctl.
cluster:
  # The name from which the cluster id is partly derived. It must be the same on every node and cannot be
  # changed later.
  # Takes text of 1 to 128 bytes. Environment: KVNODE_CLUSTER_NAME.
  name: "kv"
  # The initial members and their peer addresses. The list must be the same on every node. In an environment
  # variable, write 1=host:port,2=host:port.
  # Takes a list of {id, peer}. Environment: KVNODE_CLUSTER_NODES.
  # Default: A single-node cluster at peer.advertise.
  # nodes:
  #   - {id: 1, peer: "127.0.0.1:7400"}
  # The peer addresses of members, separated by spaces or commas. A node without data joins their cluster, as
  # with --join.
  # Takes text of 1 to 16384 bytes. Environment: KVNODE_CLUSTER_JOIN.
  # Default: The node is one of cluster.nodes.
  # join: "kv1.example.net:7400 kv2.example.net:7400"
  # The initial number of shards. It is read when the cluster is created; splits add shards later.
  # Takes a number from 1 to 1024. Environment: KVNODE_CLUSTER_SHARDS.
  shards: 16
  # The feature level at which a new cluster starts. It is read when the cluster is created. A value below 14
  # counts as 14.
  # Takes a number from 1 to 14. Environment: KVNODE_CLUSTER_FEATURE_LEVEL.
  feature_level: 14

# How data is spread over the nodes: docs/operations/placement.md. Use the same values on every node, except for capacity.
placement:
  # The number of replicas of each group. auto means 3, or 5 if cluster.nodes lists five or more nodes. all
  # turns placement off, so that every node holds every key. This setting is read when the cluster is created.
  # Make later changes with 'kvctl placement on'.
  # Takes one of auto, 3, 5, all. Environment: KVNODE_PLACEMENT_REPLICAS.
  replicas: auto
  # How long a node may be unreachable before its replicas are rebuilt on other nodes. Set it higher than the
  # time that a reboot takes.
  # Takes a duration from 1s to 8760h. Environment: KVNODE_PLACEMENT_REPAIR_AFTER. Live.
  repair_after: 10m
  # Allows the cluster to divide a group, so that more nodes can share its data. Dividing cannot be undone.
  # Transactions and scripts across groups are slower, and outside MULTI, MSET, MGET and DEL are atomic only
  # within a group. ask waits for 'kvctl placement divide' if atomic requests used several slots in the last
  # week.
  # Takes one of ask, auto, never. Environment: KVNODE_PLACEMENT_DIVIDE. Live.
  divide: ask
  # The maximum number of shards in a group. 0 means that groups are divided only as far as balance needs.
  # Takes a number from 0 to 1024. Environment: KVNODE_PLACEMENT_SHARDS_PER_GROUP. Live.
  shards_per_group: 0
  # The size above which a shard is split in two, if the cluster has more nodes than replicas. Smaller shards
  # are split if they are too few for the nodes. Splits cannot be undone. 0B turns all automatic splits off.
  # Takes a size from 0B to 1024TiB. Environment: KVNODE_PLACEMENT_SPLIT_SIZE. Live.
  split_size: 8GiB
  # How long a group that has moved stays in place before it may move again for balance. The same holds for a
  # leader that was chosen by load. Adding or removing a node ends the wait.
  # Takes a duration from 0ms to 24h. Environment: KVNODE_PLACEMENT_REST_AFTER_MOVE. Live.
  rest_after_move: 10m
  # The disk space that this node offers to the cluster. Set it if the disk is shared. 0B means the whole disk.
  # Takes a size from 0B to 1024TiB. Environment: KVNODE_PLACEMENT_CAPACITY. Live.
  capacity: 0B

# The listener for Redis clients.
resp:
  # The address to listen on. Port 0 picks a free port.
  # Takes host:port. Environment: KVNODE_RESP_LISTEN.
  listen: "127.0.0.1:6400"
  # The address given to clients, if it differs from the listen address.
  # Takes host:port. Environment: KVNODE_RESP_ADVERTISE.
  # Default: The same as resp.listen.
  # advertise: "kv1.example.net:6400"
  # Enables TLS. Requires tls.certificate and tls.key.
  # Takes true or false. Environment: KVNODE_RESP_TLS.
  tls: false
  # How long a connection may be idle before it is closed. 0ms means no limit.
  # Takes a duration from 0ms to 24h. Environment: KVNODE_RESP_IDLE_TIMEOUT. Live.
  idle_timeout: 1h
  # How long a connection may be silent before TCP probes it, in whole seconds. 0ms turns the probes off.
  # Takes a duration from 0ms to 2h. Environment: KVNODE_RESP_TCP_KEEPALIVE.
  tcp_keepalive: 5m
  # How long a client may take to send a complete command.
  # Takes a duration from 100ms to 1h. Environment: KVNODE_RESP_COMMAND_TIMEOUT. Live.
  command_timeout: 60s
  # How long a client may leave replies unread.
  # Takes a duration from 100ms to 1h. Environment: KVNODE_RESP_WRITE_TIMEOUT. Live.
  write_timeout: 60s
  # The keyspace notifications to publish, in Redis's letters, such as Ex. Use the same value on all nodes.
  # Takes text of 1 to 32 bytes. Environment: KVNODE_RESP_NOTIFY_KEYSPACE_EVENTS.
  # Default: No notifications are published.
  # notify_keyspace_events: "Ex"
  # Lets a leader answer the reads of this node's Redis clients under its lease, without contacting a majority.
  # Needs raft.leases, and makes these reads rely on the nodes' clock rates. As a follower, the node still
  # serves the reads itself, and also stops forwarding the lease reads of HTTP and gRPC.
  # Takes true or false. Environment: KVNODE_RESP_LEASE_READS.
  lease_reads: false
  # Lets a pipeline that would wait for many commits in several groups run at the coordinator, which needs three
  # commits. The pipeline's slots are locked meanwhile, and stay locked if shard 0's group then loses its
  # majority.
  # Takes true or false. Environment: KVNODE_RESP_COORDINATE_PIPELINES.
  coordinate_pipelines: true
  # Undoes the writes and messages of a script or function that raises an error, although Redis keeps them. The
  # node that runs the script decides, so set the same value on all nodes.
  # Takes true or false. Environment: KVNODE_RESP_ROLL_BACK_SCRIPTS.
  roll_back_scripts: false

# The listener for Redis Cluster clients. It redirects them (MOVED) to the leader of a key's shard.
# resp_cluster:
  # The address to listen on. Port 0 picks a free port.
  # Takes host:port. Environment: KVNODE_RESP_CLUSTER_LISTEN.
  # Default: The listener is off.
  # listen: "kv1.example.net:6410"
  # The address given to clients, if it differs from the listen address.
  # Takes host:port. Environment: KVNODE_RESP_CLUSTER_ADVERTISE.
  # Default: The same as resp_cluster.listen.
  # advertise: "kv1.example.net:6410"

# The listener for clients of Redis Sentinel: docs/use/sentinel.md. Turn it on for every node. It uses the TLS setting and the timeouts of resp.
resp_sentinel:
  # The address to listen on. Port 0 picks a free port.
  # Takes host:port. Environment: KVNODE_RESP_SENTINEL_LISTEN.
  # Default: The listener is off.
  # listen: "kv1.example.net:6420"
  # The address given to clients, if it differs from the listen address.
  # Takes host:port. Environment: KVNODE_RESP_SENTINEL_ADVERTISE.
  # Default: The same as resp_sentinel.listen.
  # advertise: "kv1.example.net:6420"
  # The name under which clients ask for the master. Use the same value on all nodes.
  # Takes text of 1 to 128 bytes. Environment: KVNODE_RESP_SENTINEL_MASTER_NAME.
  master_name: "mymaster"

# The listener for HTTP: API, administration, metrics and health.
http:
  # The address to listen on. Port 0 picks a free port.
  # Takes host:port. Environment: KVNODE_HTTP_LISTEN.
  listen: "127.0.0.1:8080"
  # The address given to clients, if it differs from the listen address.
  # Takes host:port. Environment: KVNODE_HTTP_ADVERTISE.
  # Default: The same as http.listen.
  # advertise: "kv1.example.net:8080"
  # Enables TLS. Requires tls.certificate and tls.key.
  # Takes true or false. Environment: KVNODE_HTTP_TLS.
  tls: false
  # Serves GET /put?key=&val=, /get?key= and /delete?key=, for load tools that can only send GET.
  # Takes true or false. Environment: KVNODE_HTTP_QUERY_ROUTES.
  query_routes: false
  # The origins that browsers may call this listener from, separated by spaces, such as https://app.example.com.
  # * allows any origin.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_HTTP_CORS_ORIGINS.
  # Default: None.
  # cors_origins: "https://app.example.com"
  # Serves the console at /, and Redis commands at POST /v1/commands.
  # Takes true or false. Environment: KVNODE_HTTP_CONSOLE.
  console: true
  # More host names that browsers may use without TLS and authentication, separated by spaces. IP addresses,
  # localhost and the advertised name always work.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_HTTP_HOST_NAMES.
  # Default: None.
  # host_names: "kv.example.com"
  # How long a connection may be idle between requests. Set it higher than your load balancer's idle timeout. An
  # unfinished request may pause for this long, but at most for 60s.
  # Takes a duration from 100ms to 1h. Environment: KVNODE_HTTP_IDLE_TIMEOUT. Live.
  idle_timeout: 620s
  # How long a client may take to send a request body.
  # Takes a duration from 100ms to 1h. Environment: KVNODE_HTTP_BODY_TIMEOUT. Live.
  body_timeout: 30s
  # How long a client may leave a response unread.
  # Takes a duration from 100ms to 1h. Environment: KVNODE_HTTP_WRITE_TIMEOUT. Live.
  write_timeout: 60s

# The listener for gRPC: docs/use/grpc.md.
grpc:
  # The address to listen on. Port 0 picks a free port.
  # Takes host:port. Environment: KVNODE_GRPC_LISTEN.
  listen: "127.0.0.1:9080"
  # The address given to clients, if it differs from the listen address.
  # Takes host:port. Environment: KVNODE_GRPC_ADVERTISE.
  # Default: The same as grpc.listen.
  # advertise: "kv1.example.net:9080"
  # Enables TLS. Requires tls.certificate and tls.key.
  # Takes true or false. Environment: KVNODE_GRPC_TLS.
  tls: false
  # The maximum number of concurrent calls per connection. Clients queue further calls.
  # Takes a number from 1 to 65536. Environment: KVNODE_GRPC_CALLS.
  calls: 128
  # How long a connection may be idle before it is closed.
  # Takes a duration from 100ms to 24h. Environment: KVNODE_GRPC_IDLE_TIMEOUT.
  idle_timeout: 5m
  # How long a client may take to send its message after starting a call.
  # Takes a duration from 100ms to 1h. Environment: KVNODE_GRPC_MESSAGE_TIMEOUT. Live.
  message_timeout: 30s
  # How long a client may leave a response unread.
  # Takes a duration from 100ms to 1h. Environment: KVNODE_GRPC_WRITE_TIMEOUT. Live.
  write_timeout: 60s

# The listener for etcd's v3 API: docs/use/etcd.md. It uses the timeouts of grpc.
etcd:
  # The address to listen on, for both gRPC and JSON. Port 0 picks a free port.
  # Takes host:port. Environment: KVNODE_ETCD_LISTEN.
  # Default: The listener is off.
  # listen: "kv1.example.net:2379"
  # The address given to clients, if it differs from the listen address.
  # Takes host:port. Environment: KVNODE_ETCD_ADVERTISE.
  # Default: The same as etcd.listen.
  # advertise: "kv1.example.net:2379"
  # The keyspace to serve. Each has its own keys and revisions. It must be less than cluster.shards.
  # Takes a number from 0 to 1023. Environment: KVNODE_ETCD_KEYSPACE.
  keyspace: 0
  # Enables TLS. Requires tls.certificate and tls.key.
  # Takes true or false. Environment: KVNODE_ETCD_TLS.
  tls: false
  # The PEM file with the CA certificates that verify clients. Every client then needs a certificate, whose
  # common name selects a user. Do not use the CA of tls.ca.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_ETCD_CLIENT_CA.
  # Default: Clients need no certificate.
  # client_ca: "/etc/kv/etcd-clients.pem"
  # Admits only administrators, and users whose grant or key pattern starts with etcd:. If false, a right to all
  # keys, such as ~*, also covers the keyspaces. Use the same value on all nodes.
  # Takes true or false. Environment: KVNODE_ETCD_EXPLICIT_GRANTS.
  explicit_grants: true
  # How long old versions are kept. With 0ms, they stay until a client compacts them, as Kubernetes does. Use
  # the same value on all nodes.
  # Takes a duration from 0ms to 8760h. Environment: KVNODE_ETCD_RETENTION.
  retention: 0ms
  # The maximum size of a write, like etcd's --max-request-bytes.
  # Takes a size from 1KiB to 10MiB. Environment: KVNODE_ETCD_REQUEST_BYTES.
  request_bytes: 1536KiB
  # The maximum number of comparisons, or of operations in one branch, like etcd's --max-txn-ops.
  # Takes a number from 2 to 16384. Environment: KVNODE_ETCD_TRANSACTION_OPERATIONS.
  transaction_operations: 128
  # The maximum size of a range's response. Long responses are sent in parts, so they need little memory.
  # Takes a size from 16MiB to 2GiB. Environment: KVNODE_ETCD_RESPONSE_BYTES.
  response_bytes: 2GiB

# The listener for other nodes, and the connections to them.
peer:
  # The address to listen on. Port 0 picks a free port.
  # Takes host:port. Environment: KVNODE_PEER_LISTEN.
  listen: "127.0.0.1:7400"
  # The address that other nodes connect to. The host name is resolved for each new connection.
  # Takes host:port. Environment: KVNODE_PEER_ADVERTISE.
  # Default: This node's address in cluster.nodes, else the same as peer.listen.
  # advertise: "kv1.example.net:7400"
  # Enables mutual TLS between nodes, with certificates signed by tls.ca. It must be the same on every node.
  # Takes true or false. Environment: KVNODE_PEER_TLS.
  tls: false
  # How long a connection to another node may take to open, handshake included.
  # Takes a duration from 50ms to 1m. Environment: KVNODE_PEER_CONNECT_TIMEOUT.
  connect_timeout: 1s
  # How long a peer may be silent before the connection is reopened. At least four times raft.heartbeat.
  # Takes a duration from 100ms to 5m. Environment: KVNODE_PEER_IDLE_TIMEOUT.
  idle_timeout: 2s
  # The size of the send queue per peer. If the queue is full, messages are dropped and resent later.
  # Takes a size from 1MiB to 4GiB. Environment: KVNODE_PEER_QUEUE_BYTES_MAX.
  queue_bytes_max: 64MiB
  # The rate limit for sending snapshots, per peer.
  # Takes a size from 64KiB to 64GiB. Environment: KVNODE_PEER_BULK_BYTES_PER_SECOND. Live.
  bulk_bytes_per_second: 32MiB
  # The rate limit that this node's snapshots to standby zones share. They get an eighth of it during a repair.
  # Takes a size from 64KiB to 64GiB. Environment: KVNODE_PEER_STANDBY_BYTES_PER_SECOND. Live.
  standby_bytes_per_second: 32MiB

# TLS certificates. Renewed files are loaded without a restart. 'kvctl init' generates a set.
tls:
  # The PEM file with this node's certificate and any intermediate certificates.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_TLS_CERTIFICATE.
  # Default: No TLS.
  # certificate: "/etc/kv/certificate.pem"
  # The PEM file with this node's private key.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_TLS_KEY.
  # Default: No TLS.
  # key: "/etc/kv/key.pem"
  # The PEM file with the CA certificates that verify other nodes. Use a dedicated CA.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_TLS_CA.
  # Default: Needed for peer.tls only.
  # ca: "/etc/kv/ca.pem"
  # How often the TLS files are checked for changes. If the new files are valid, new connections use them.
  # Takes a duration from 100ms to 1h. Environment: KVNODE_TLS_RELOAD_INTERVAL.
  reload_interval: 10s
  # Refuses the ciphers of TLS 1.2 that lack forward secrecy. If this is off, the node warns when a client uses
  # one.
  # Takes true or false. Environment: KVNODE_TLS_REQUIRE_FORWARD_SECRECY.
  require_forward_secrecy: true

# Authentication. See 'kvctl user' and docs/operations/security.md.
auth:
  # Requires clients to log in, even before 'kvctl auth enable'.
  # Takes true or false. Environment: KVNODE_AUTH_REQUIRED.
  required: false
  # A file with one line, name:password. If the cluster has no administrator, this user is created as the first
  # one.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_AUTH_BOOTSTRAP_FILE.
  # Default: None.
  # bootstrap_file: "/etc/kv/administrator"
  # Resets an administrator's lost password when the node starts. The file has one line, name:password. Remove
  # it afterwards.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_AUTH_RECOVERY_FILE.
  # Default: None.
  # recovery_file: "/etc/kv/administrator"

# Consensus.
raft:
  # How often a leader sends heartbeats. Set it higher than the round-trip time between nodes.
  # Takes a duration from 5ms to 10s. Environment: KVNODE_RAFT_HEARTBEAT.
  heartbeat: 50ms
  # How long a follower waits for a silent leader before starting an election. The actual wait is random, up to
  # twice this time. At least two times raft.heartbeat.
  # Takes a duration from 20ms to 1m. Environment: KVNODE_RAFT_ELECTION_TIMEOUT.
  election_timeout: 250ms
  # The maximum size of a batch of entries sent to a follower. A larger entry is sent on its own.
  # Takes a size from 4KiB to 16MiB. Environment: KVNODE_RAFT_BATCH_BYTES_MAX.
  batch_bytes_max: 1MiB
  # The maximum number of unacknowledged messages per follower.
  # Takes a number from 1 to 4096. Environment: KVNODE_RAFT_INFLIGHT_MESSAGES.
  inflight_messages: 64
  # The maximum size of all unacknowledged messages per follower. At least raft.batch_bytes_max.
  # Takes a size from 64KiB to 1GiB. Environment: KVNODE_RAFT_INFLIGHT_BYTES.
  inflight_bytes: 16MiB
  # The maximum size of a leader's uncommitted writes. Further writes are refused as overloaded. At least
  # limits.value_bytes or 16MiB, whichever is less, and 4MiB if limits.value_bytes is not set.
  # Takes a size from 1MiB to 4GiB. Environment: KVNODE_RAFT_UNCOMMITTED_BYTES_MAX.
  uncommitted_bytes_max: 64MiB
  # Enables leader leases: a leader answers consistency=lease reads without contacting a majority. This is safe
  # only if the nodes' clock rates differ by less than 20%. With leases, replacing a dead leader always takes at
  # least raft.election_timeout. The setting must be the same on every node. When you turn leases off, keep each
  # node down for the old raft.election_timeout before restarting it. Do the same when you lower
  # raft.election_timeout while leases are on.
  # Takes true or false. Environment: KVNODE_RAFT_LEASES.
  leases: false
  # Lets this node serve linearizable reads from its own replica, after asking the leader for its commit index.
  # If false, the node forwards those reads to the leader.
  # Takes true or false. Environment: KVNODE_RAFT_FOLLOWER_READS.
  follower_reads: true

# The log that all groups of this node share.
log:
  # The directory of the log, for example on a separate disk.
  # Takes text of 1 to 4096 bytes. Environment: KVNODE_LOG_DIR.
  # Default: The subdirectory log of node.data_dir.
  # dir: "/fast-disk/log"
  # The size of one log file. Files are created in advance and filled with zeros. On a full disk they are
  # smaller.
  # Takes a size from 1MiB to 1GiB. Environment: KVNODE_LOG_SEGMENT_BYTES.
  segment_bytes: 64MiB
  retain:
    # How much log is kept for slow followers, unless the disk is full. A follower that falls further behind gets
    # a snapshot. At least two times log.segment_bytes.
    # Takes a size from 2MiB to 1TiB. Environment: KVNODE_LOG_RETAIN_BYTES. Live.
    bytes: 512MiB
    # Limits the log kept for slow followers to this many entries per group. log.retain.bytes also applies. 0
    # means no limit.
    # Takes a number from 0 to 1000000000000. Environment: KVNODE_LOG_RETAIN_ENTRIES. Live.
    entries: 0
    # Limits the age of the log kept for slow followers. log.retain.bytes also applies. 0ms means no limit.
    # Takes a duration from 0ms to 8760h. Environment: KVNODE_LOG_RETAIN_TIME. Live.
    time: 0ms
  # How large the log may grow while a snapshot is being sent. Beyond this size, the follower gets the newly
  # flushed tables instead of the log. At least log.retain.bytes.
  # Takes a size from 4MiB to 4TiB. Environment: KVNODE_LOG_RETAINED_MAX. Live.
  retained_max: 2GiB

# The memory of this node: docs/operations/sizing.md.
# memory:
  # The memory that caches, memtables and buffers share. The block cache grows into what the others leave free,
  # unless the machine runs short of memory. Leave room for the operating system's page cache.
  # Takes a size from 256MiB to 16TiB. Environment: KVNODE_MEMORY_LIMIT.
  # Default: Half of the memory of the machine or the container.
  # limit: 4GiB

# The storage engine; memory is shared by all tablets of this node.
storage:
  # The size at which a tablet's memtable is flushed to disk. The first flush after startup comes earlier, so
  # that tablets do not all flush together.
  # Takes a size from 64KiB to 64MiB. Environment: KVNODE_STORAGE_MEMTABLE_BYTES.
  memtable_bytes: 16MiB
  # The total memory for all memtables and the block cache. If it is exceeded, the largest memtables are
  # flushed.
  # Takes a size from 8MiB to 16TiB. Environment: KVNODE_STORAGE_MEMORY_BUDGET.
  # Default: It follows from memory.limit.
  # memory_budget: 768MiB
  # The greatest size of the block cache. Less than storage.memory_budget.
  # Takes a size from 1MiB to 16TiB. Environment: KVNODE_STORAGE_BLOCK_CACHE_BYTES.
  # Default: It follows from memory.limit, or is 256MiB within storage.memory_budget.
  # block_cache_bytes: 256MiB
  # The compression of tables. A change applies only to new tables.
  # Takes one of zstd, none. Environment: KVNODE_STORAGE_COMPRESSION.
  compression: zstd
  l0:
    # The number of level-0 tables that triggers a compaction. Small tables are first merged with each other.
    # Takes a number from 2 to 100. Environment: KVNODE_STORAGE_L0_COMPACT_AT. Live.
    compact_at: 4
    # The number of level-0 tables above which writes are slowed. More than storage.l0.compact_at.
    # Takes a number from 3 to 200. Environment: KVNODE_STORAGE_L0_SLOW_AT. Live.
    slow_at: 8
    # The number of level-0 tables at which writes stall. Writes that stall too long are refused as overloaded.
    # More than storage.l0.slow_at.
    # Takes a number from 4 to 400. Environment: KVNODE_STORAGE_L0_STOP_AT. Live.
    stop_at: 20
  # The read rate of the background check for corrupt tables, which runs every few minutes. 0B turns the check
  # off.
  # Takes a size from 0B to 1TiB. Environment: KVNODE_STORAGE_CHECK_BYTES_PER_SECOND. Live.
  check_bytes_per_second: 4MiB
  threads:
    # How many threads read blocks from disk.
    # Takes a number from 1 to 256. Environment: KVNODE_STORAGE_THREADS_READ. Live.
    read: 4
    # The number of compaction threads, which run at low priority. Flushes have their own thread.
    # Takes a number from 1 to 64. Environment: KVNODE_STORAGE_THREADS_BACKGROUND. Live.
    background: 2

# Limits on clients and their requests.
limits:
  # The maximum size of a key.
  # Takes a size from 1B to 64KiB. Environment: KVNODE_LIMITS_KEY_BYTES.
  key_bytes: 4KiB
  # The maximum length of a string; from 128MiB on, pages of zeros do not count. It also limits elements of
  # collections and Pub/Sub messages, which never exceed 16MiB.
  # Takes a size from 1B to 512MiB. Environment: KVNODE_LIMITS_VALUE_BYTES.
  # Default: 128MiB for the stored pages of a string, 16MiB for an element, and 4MiB for a message.
  # value_bytes: 256MiB
  # The most data that one command, transaction or script may carry, write or reply with. Such a request needs
  # several times as much memory.
  # Takes a size from 1MiB to 512MiB. Environment: KVNODE_LIMITS_ATOMIC_BYTES.
  # Default: A sixteenth of memory.limit, and at most 136MiB, or a sixteenth more than a higher limits.value_bytes.
  # atomic_bytes: 256MiB
  # The most data that one command or script may read. A row counts each time it is read.
  # Takes a size from 1MiB to 1TiB. Environment: KVNODE_LIMITS_ATOMIC_READ_BYTES.
  # Default: 32 times limits.atomic_bytes.
  # atomic_read_bytes: 8GiB
  # The most memory that Lua may use for one script, including garbage.
  # Takes a size from 1MiB to 2GiB. Environment: KVNODE_LIMITS_SCRIPT_MEMORY. Live.
  # Default: Four times limits.atomic_bytes, and at least 128MiB.
  # script_memory: 256MiB
  # The most steps of one script. A Lua instruction is one step, and a command at least 250.
  # Takes a number from 1000 to 1000000000000. Environment: KVNODE_LIMITS_SCRIPT_STEPS. Live.
  script_steps: 100000000
  # The most processor time of one script. Its group's writes wait meanwhile, so keep request.timeout higher.
  # Takes a duration from 10ms to 10m. Environment: KVNODE_LIMITS_SCRIPT_TIME. Live.
  script_time: 4s
  # The total size of the scripts that SCRIPT LOAD keeps until SCRIPT FLUSH. Each counts 256 bytes more than its
  # text.
  # Takes a size from 1KiB to 256MiB. Environment: KVNODE_LIMITS_LOADED_SCRIPT_BYTES. Live.
  loaded_script_bytes: 32MiB
  # The maximum number of connections per listener. Further ones are refused (Redis) or wait. Over HTTP,
  # administrators and probes still get through.
  # Takes a number from 1 to 1000000. Environment: KVNODE_LIMITS_CONNECTIONS. Live.
  connections: 10000
  # The maximum number of keys that one connection can WATCH.
  # Takes a number from 1 to 99000. Environment: KVNODE_LIMITS_WATCHED_KEYS. Live.
  watched_keys: 65536
  # The maximum number of unanswered requests per connection. At the limit, the node pauses reading from the
  # connection.
  # Takes a number from 1 to 65536. Environment: KVNODE_LIMITS_PIPELINE. Live.
  pipeline: 1024

# Request timeouts.
request:
  # How long a request waits for a leader to be elected before it fails; at most request.timeout.
  # Takes a duration from 0ms to 1m. Environment: KVNODE_REQUEST_LEADER_WAIT.
  leader_wait: 1s
  # How long a request may take before the client is told that the outcome is unknown.
  # Takes a duration from 10ms to 10m. Environment: KVNODE_REQUEST_TIMEOUT.
  timeout: 5s

# Threads that serve clients and groups.
threads:
  # The number of threads that serve clients, including most reads of Redis clients. 0 means half the number of
  # processors, but at least one.
  # Takes a number from 0 to 256. Environment: KVNODE_THREADS_LOOPS.
  loops: 0
  # The number of threads on which groups apply writes, and serve the reads that threads.loops leaves to them.
  # Each group uses one of these threads. 0 means half the number of processors, but at least one.
  # Takes a number from 0 to 256. Environment: KVNODE_THREADS_GROUP_LOOPS.
  group_loops: 0
  # Lets one system call serve many Redis and peer connections, if the kernel allows io_uring. Otherwise each
  # connection takes a call of its own, which costs more processor time.
  # Takes true or false. Environment: KVNODE_THREADS_IO_URING.
  io_uring: true

# Log messages, written to standard error.
logging:
  # The lowest level that is logged.
  # Takes one of trace, debug, info, notice, warning, error, critical. Environment: KVNODE_LOGGING_LEVEL. Live.
  level: info
  # Plain text, or one JSON object per line.
  # Takes one of text, json. Environment: KVNODE_LOGGING_FORMAT.
  format: text
  # Requests that take at least this long go into the slow log, with the time spent in each stage. 0ms turns the
  # slow log off.
  # Takes a duration from 0ms to 1h. Environment: KVNODE_LOGGING_SLOW_REQUEST. Live.
  slow_request: 250ms

# Metrics and health checks.
metrics:
  # An extra listener that serves only /metrics, /livez, /readyz and /healthz. It uses the same TLS and
  # authentication settings as http.listen.
  # Takes host:port. Environment: KVNODE_METRICS_LISTEN.
  # Default: Only http.listen serves these routes.
  # listen: "kv1.example.net:9100"
  # Counts and times requests. If false, /metrics omits the request metrics and the slow log stays empty.
  # Takes true or false. Environment: KVNODE_METRICS_REQUESTS.
  requests: true

# Thresholds for resource alarms. Alarms clear automatically.
alarms:
  # Raises disk_low if the data disk or log disk has less free space than this. The threshold is capped at 10%
  # of the disk.
  # Takes a size from 0B to 1024TiB. Environment: KVNODE_ALARMS_DISK_FREE. Live.
  disk_free: 1GiB
  # Raises memory_high when the process uses this percentage of its memory limit.
  # Takes a number from 1 to 100. Environment: KVNODE_ALARMS_MEMORY_PERCENT. Live.
  memory_percent: 90
  # Raises descriptors_low when this percentage of file descriptors is in use. Descriptors reserved for data
  # files are not counted.
  # Takes a number from 1 to 100. Environment: KVNODE_ALARMS_DESCRIPTORS_PERCENT. Live.
  descriptors_percent: 80
