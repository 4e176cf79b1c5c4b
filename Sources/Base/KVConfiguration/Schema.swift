import KVBase

/// The table of all settings: the only place where a key, its range, its default and its meaning are written down.
enum Schema {
    /// The prefix of the environment variables that override settings.
    static let variablePrefix = "KVNODE_"

    /// Variables that have the prefix but are not settings.
    static let reservedVariables: Set<String> = ["KVNODE_CONFIG"]

    /// The top-level keys, in the order of the reference file.
    static let sections: [(name: String, documentation: String)] = [
        ("insecure", ""),
        ("node", "This node."),
        (
            "cluster",
            "The initial cluster. These settings are read when the data directory is created. Make later changes "
                + "with kvctl."
        ),
        (
            "placement",
            "How data is spread over the nodes: docs/operations/placement.md. Use the same values on every node, "
                + "except for capacity."
        ),
        ("resp", "The listener for Redis clients."),
        (
            "resp_cluster",
            "The listener for Redis Cluster clients. It redirects them (MOVED) to the leader of a key's shard."
        ),
        (
            "resp_sentinel",
            "The listener for clients of Redis Sentinel: docs/use/sentinel.md. Turn it on for every node. It uses "
                + "the TLS setting and the timeouts of resp."
        ),
        ("http", "The listener for HTTP: API, administration, metrics and health."),
        ("grpc", "The listener for gRPC: docs/use/grpc.md."),
        ("etcd", "The listener for etcd's v3 API: docs/use/etcd.md. It uses the timeouts of grpc."),
        ("peer", "The listener for other nodes, and the connections to them."),
        ("tls", "TLS certificates. Renewed files are loaded without a restart. 'kvctl init' generates a set."),
        ("auth", "Authentication. See 'kvctl user' and docs/operations/security.md."),
        ("raft", "Consensus."),
        ("log", "The log that all groups of this node share."),
        ("memory", "The memory of this node: docs/operations/sizing.md."),
        ("storage", "The storage engine; memory is shared by all tablets of this node."),
        ("limits", "Limits on clients and their requests."),
        ("request", "Request timeouts."),
        ("threads", "Threads that serve clients and groups."),
        ("logging", "Log messages, written to standard error."),
        ("metrics", "Metrics and health checks."),
        ("alarms", "Thresholds for resource alarms. Alarms clear automatically."),
    ]

    /// Every setting, in the order of the reference file.
    static let all: [Setting] = basics + placement + listeners + security + consensus + storage + serving + watching

    static let byPath: [String: Setting] = Dictionary(uniqueKeysWithValues: all.map { ($0.path, $0) })

    private static let basics: [Setting] = [
        .flag(
            "insecure",
            \.isInsecure,
            "false",
            "Allows non-loopback listeners without TLS or authentication. Anyone who can reach such a listener "
                + "can read and write."
        ),
        .nodeID(
            "node.id",
            \.node.id,
            example: "1",
            "This node's id. Never reuse it for another host."
        ),
        .text(
            "node.data_dir",
            \.node.dataDirectory,
            .required(example: "data"),
            bytesMax: 4096,
            "The data directory, created if it is missing. A relative path starts at the working directory."
        ),
        zone,
        .text(
            "cluster.name",
            \.cluster.name,
            .text("kv"),
            bytesMax: 128,
            "The name from which the cluster id is partly derived. It must be the same on every node and cannot "
                + "be changed later."
        ),
        .members(
            "cluster.nodes",
            \.cluster.nodes,
            "A single-node cluster at peer.advertise.",
            "The initial members and their peer addresses. The list must be the same on every node. In an "
                + "environment variable, write 1=host:port,2=host:port."
        ),
        .optionalText(
            "cluster.join",
            \.cluster.join,
            .none("The node is one of cluster.nodes."),
            bytesMax: 16_384,
            "The peer addresses of members, separated by spaces or commas. A node without data joins their cluster, "
                + "as with --join."
        ),
        .count(
            "cluster.shards",
            \.cluster.shards,
            String(Limits.shardCountDefault),
            1...1024,
            "The initial number of shards. It is read when the cluster is created; splits add shards later."
        ),
        .count(
            "cluster.feature_level",
            \.cluster.featureLevel,
            String(FeatureLevel.newest),
            1...Int(FeatureLevel.newest),
            "The feature level at which a new cluster starts. It is read when the cluster is created. "
                + "A value below \(FeatureLevel.floor) counts as \(FeatureLevel.floor)."
        ),
    ]

    private static let security: [Setting] = [
        .optionalText(
            "tls.certificate",
            \.tls.certificate,
            .none("No TLS."),
            bytesMax: 4096,
            "The PEM file with this node's certificate and any intermediate certificates."
        ),
        .optionalText(
            "tls.key",
            \.tls.key,
            .none("No TLS."),
            bytesMax: 4096,
            "The PEM file with this node's private key."
        ),
        .optionalText(
            "tls.ca",
            \.tls.authority,
            .none("Needed for peer.tls only."),
            bytesMax: 4096,
            "The PEM file with the CA certificates that verify other nodes. Use a dedicated CA."
        ),
        .duration(
            "tls.reload_interval",
            \.tls.reloadInterval,
            "10s",
            .milliseconds(100)...(.seconds(3600)),
            "How often the TLS files are checked for changes. If the new files are valid, new connections use them."
        ),
        .flag(
            "tls.require_forward_secrecy",
            \.tls.requiresForwardSecrecy,
            "true",
            "Refuses the ciphers of TLS 1.2 that lack forward secrecy. If this is off, the node warns when a client uses "
                + "one."
        ),
        .flag(
            "auth.required",
            \.authentication.isRequired,
            "false",
            "Requires clients to log in, even before 'kvctl auth enable'."
        ),
        .optionalText(
            "auth.bootstrap_file",
            \.authentication.bootstrapFile,
            .none("None."),
            bytesMax: 4096,
            "A file with one line, name:password. If the cluster has no administrator, this user is created as "
                + "the first one."
        ),
        .optionalText(
            "auth.recovery_file",
            \.authentication.recoveryFile,
            .none("None."),
            bytesMax: 4096,
            "Resets an administrator's lost password when the node starts. The file has one line, name:password. "
                + "Remove it afterwards."
        ),
    ]

    private static let consensus: [Setting] = [
        .duration(
            "raft.heartbeat",
            \.raft.heartbeat,
            "50ms",
            .milliseconds(5)...(.seconds(10)),
            "How often a leader sends heartbeats. Set it higher than the round-trip time between nodes."
        ),
        .duration(
            "raft.election_timeout",
            \.raft.electionTimeout,
            "250ms",
            .milliseconds(20)...(.seconds(60)),
            "How long a follower waits for a silent leader before starting an election. The actual wait is "
                + "random, up to twice this time. At least two times raft.heartbeat."
        ),
        .bytes(
            "raft.batch_bytes_max",
            \.raft.batchBytesMax,
            "1MiB",
            4 << 10...16 << 20,
            "The maximum size of a batch of entries sent to a follower. A larger entry is sent on its own."
        ),
        .count(
            "raft.inflight_messages",
            \.raft.inflightMessages,
            "64",
            1...4096,
            "The maximum number of unacknowledged messages per follower."
        ),
        .bytes(
            "raft.inflight_bytes",
            \.raft.inflightBytes,
            "16MiB",
            64 << 10...1 << 30,
            "The maximum size of all unacknowledged messages per follower. At least raft.batch_bytes_max."
        ),
        .bytes(
            "raft.uncommitted_bytes_max",
            \.raft.uncommittedBytesMax,
            "64MiB",
            1 << 20...1 << 32,
            "The maximum size of a leader's uncommitted writes. Further writes are refused as overloaded. At "
                + "least limits.value_bytes or 16MiB, whichever is less, and 4MiB if limits.value_bytes is not set."
        ),
        .flag(
            "raft.leases",
            \.raft.leases,
            "false",
            "Enables leader leases: a leader answers consistency=lease reads without contacting a majority. This "
                + "is safe only if the nodes' clock rates differ by less than 20%. With leases, replacing a dead leader "
                + "always takes at least raft.election_timeout. The setting must be the same on every node. When you "
                + "turn leases off, keep each node down for the old raft.election_timeout before restarting it. Do the "
                + "same when you lower raft.election_timeout while leases are on."
        ),
        .flag(
            "raft.follower_reads",
            \.raft.followerReads,
            "true",
            "Lets this node serve linearizable reads from its own replica, after asking the leader for its commit "
                + "index. If false, the node forwards those reads to the leader."
        ),
        .optionalText(
            "log.dir",
            \.log.directory,
            .none("The subdirectory log of node.data_dir."),
            bytesMax: 4096,
            "The directory of the log, for example on a separate disk."
        ),
        .bytes(
            "log.segment_bytes",
            \.log.segmentBytes,
            "64MiB",
            1 << 20...1 << 30,
            "The size of one log file. Files are created in advance and filled with zeros. On a full disk they are smaller."
        ),
        .bytes(
            "log.retain.bytes",
            \.log.retainBytes,
            "512MiB",
            2 << 20...1 << 40,
            "How much log is kept for slow followers, unless the disk is full. A follower that falls further "
                + "behind gets a snapshot. At least two times log.segment_bytes."
        ),
        .count(
            "log.retain.entries",
            \.log.retainEntries,
            "0",
            0...1_000_000_000_000,
            "Limits the log kept for slow followers to this many entries per group. log.retain.bytes also "
                + "applies. 0 means no limit."
        ),
        .duration(
            "log.retain.time",
            \.log.retainTime,
            "0ms",
            .milliseconds(0)...(.seconds(31_536_000)),
            "Limits the age of the log kept for slow followers. log.retain.bytes also applies. 0ms means no limit."
        ),
        .bytes(
            "log.retained_max",
            \.log.retainedMax,
            "2GiB",
            4 << 20...1 << 42,
            "How large the log may grow while a snapshot is being sent. Beyond this size, the follower gets "
                + "the newly flushed tables instead of the log. At least log.retain.bytes."
        ),
    ]

    private static let storage: [Setting] = [
        .optionalBytes(
            "memory.limit",
            \.memoryLimitBytes,
            "Half of the memory of the machine or the container.",
            MemoryPlan.limitBytesMin...1 << 44,
            "The memory that caches, memtables and buffers share. The block cache grows into what the others leave "
                + "free, unless the machine runs short of memory. Leave room for the operating system's page cache."
        ),
        .bytes(
            "storage.memtable_bytes",
            \.storage.memtableBytes,
            "16MiB",
            64 << 10...64 << 20,
            "The size at which a tablet's memtable is flushed to disk. The first flush after startup comes "
                + "earlier, so that tablets do not all flush together."
        ),
        .optionalBytes(
            "storage.memory_budget",
            \.storage.memoryBudgetBytes,
            "It follows from memory.limit.",
            8 << 20...1 << 44,
            "The total memory for all memtables and the block cache. If it is exceeded, the largest memtables are flushed."
        ),
        .optionalBytes(
            "storage.block_cache_bytes",
            \.storage.blockCacheBytes,
            "It follows from memory.limit, or is 256MiB within storage.memory_budget.",
            1 << 20...1 << 44,
            "The greatest size of the block cache. Less than storage.memory_budget."
        ),
        .choice(
            "storage.compression",
            \.storage.compression,
            .zstd,
            "The compression of tables. A change applies only to new tables."
        ),
        .count(
            "storage.l0.compact_at",
            \.storage.levelZeroCompactAt,
            "4",
            2...100,
            "The number of level-0 tables that triggers a compaction. Small tables are first merged with each other."
        ),
        .count(
            "storage.l0.slow_at",
            \.storage.levelZeroSlowAt,
            "8",
            3...200,
            "The number of level-0 tables above which writes are slowed. More than storage.l0.compact_at."
        ),
        .count(
            "storage.l0.stop_at",
            \.storage.levelZeroStopAt,
            "20",
            4...400,
            "The number of level-0 tables at which writes stall. Writes that stall too long are refused as "
                + "overloaded. More than storage.l0.slow_at."
        ),
        .bytes(
            "storage.check_bytes_per_second",
            \.storage.checkedBytesPerSecond,
            "4MiB",
            0...1 << 40,
            "The read rate of the background check for corrupt tables, which runs every few minutes. 0B turns the "
                + "check off."
        ),
        .count("storage.threads.read", \.storage.readThreads, "4", 1...256, "How many threads read blocks from disk."),
        .count(
            "storage.threads.background",
            \.storage.backgroundThreads,
            "2",
            1...64,
            "The number of compaction threads, which run at low priority. Flushes have their own thread."
        ),
    ]

    private static let serving: [Setting] = [
        .bytes(
            "limits.key_bytes",
            \.limits.keyBytes,
            formatBytes(Limits.keyBytesDefault),
            1...Limits.keyBytesMax,
            "The maximum size of a key."
        ),
        .optionalBytes(
            "limits.value_bytes",
            \.limits.valueBytes,
            "128MiB for the stored pages of a string, 16MiB for an element, and 4MiB for a message.",
            1...Limits.stringBytesMax,
            "The maximum length of a string; from 128MiB on, pages of zeros do not count. It also limits elements of "
                + "collections and Pub/Sub messages, which never exceed 16MiB."
        ),
        .optionalBytes(
            "limits.atomic_bytes",
            \.limits.atomicBytes,
            "A sixteenth of memory.limit, and at most 136MiB, or a sixteenth more than a higher limits.value_bytes.",
            1 << 20...Limits.atomicBytesMax,
            "The most data that one command, transaction or script may carry, write or reply with. Such a request "
                + "needs several times as much memory."
        ),
        .optionalBytes(
            "limits.atomic_read_bytes",
            \.limits.atomicReadBytes,
            "32 times limits.atomic_bytes.",
            1 << 20...1 << 40,
            "The most data that one command or script may read. A row counts each time it is read."
        ),
        .optionalBytes(
            "limits.script_memory",
            \.limits.scriptMemoryBytes,
            "Four times limits.atomic_bytes, and at least 128MiB.",
            1 << 20...2 << 30,
            "The most memory that Lua may use for one script, including garbage."
        ),
        .count(
            "limits.script_steps",
            \.limits.scriptSteps,
            "100000000",
            1_000...1_000_000_000_000,
            "The most steps of one script. A Lua instruction is one step, and a command at least 250."
        ),
        .duration(
            "limits.script_time",
            \.limits.scriptTime,
            "4s",
            .milliseconds(10)...(.seconds(600)),
            "The most processor time of one script. Its group's writes wait meanwhile, so keep request.timeout higher."
        ),
        .bytes(
            "limits.loaded_script_bytes",
            \.limits.loadedScriptBytes,
            "32MiB",
            1 << 10...256 << 20,
            "The total size of the scripts that SCRIPT LOAD keeps until SCRIPT FLUSH. Each counts 256 bytes more than "
                + "its text."
        ),
        .count(
            "limits.connections",
            \.limits.connections,
            "10000",
            1...1_000_000,
            "The maximum number of connections per listener. Further ones are refused (Redis) or wait. Over HTTP, "
                + "administrators and probes still get through."
        ),
        .count(
            "limits.watched_keys",
            \.limits.watchedKeys,
            "65536",
            1...99_000,
            "The maximum number of keys that one connection can WATCH."
        ),
        .count(
            "limits.pipeline",
            \.limits.pipeline,
            "1024",
            1...65_536,
            "The maximum number of unanswered requests per connection. At the limit, the node pauses reading from "
                + "the connection."
        ),
        .duration(
            "request.leader_wait",
            \.request.leaderWait,
            "1s",
            .milliseconds(0)...(.seconds(60)),
            "How long a request waits for a leader to be elected before it fails; at most request.timeout."
        ),
        .duration(
            "request.timeout",
            \.request.timeout,
            "5s",
            .milliseconds(10)...(.seconds(600)),
            "How long a request may take before the client is told that the outcome is unknown."
        ),
        .count(
            "threads.loops",
            \.threads.loops,
            "0",
            0...256,
            "The number of threads that serve clients, including most reads of Redis clients. 0 means half the "
                + "number of processors, but at least one."
        ),
        .count(
            "threads.group_loops",
            \.threads.groupLoops,
            "0",
            0...256,
            "The number of threads on which groups apply writes, and serve the reads that threads.loops leaves to "
                + "them. Each group uses one of these threads. 0 means half the number of processors, but at least one."
        ),
        .flag(
            "threads.io_uring",
            \.threads.usesIOURing,
            "true",
            "Lets one system call serve many Redis and peer connections, if the kernel allows io_uring. "
                + "Otherwise each connection takes a call of its own, which costs more processor time."
        ),
        .choice(
            "logging.level",
            \.logging.level,
            .info,
            "The lowest level that is logged."
        ),
        .choice("logging.format", \.logging.format, .text, "Plain text, or one JSON object per line."),
        .duration(
            "logging.slow_request",
            \.logging.slowRequest,
            "250ms",
            .milliseconds(0)...(.seconds(3600)),
            "Requests that take at least this long go into the slow log, with the time spent in each stage. 0ms "
                + "turns the slow log off."
        ),
        .optionalAddress(
            "metrics.listen",
            \.metrics.listen,
            "Only http.listen serves these routes.",
            "An extra listener that serves only /metrics, /livez, /readyz and /healthz. It uses the same TLS and "
                + "authentication settings as http.listen."
        ),
        .flag(
            "metrics.requests",
            \.metrics.countsRequests,
            "true",
            "Counts and times requests. If false, /metrics omits the request metrics and the slow log stays empty."
        ),
    ]

    private static let watching: [Setting] = [
        .bytes(
            "alarms.disk_free",
            \.alarms.diskFreeBytes,
            "1GiB",
            0...1 << 50,
            "Raises disk_low if the data disk or log disk has less free space than this. The threshold is capped "
                + "at 10% of the disk."
        ),
        .count(
            "alarms.memory_percent",
            \.alarms.memoryPercent,
            "90",
            1...100,
            "Raises memory_high when the process uses this percentage of its memory limit."
        ),
        .count(
            "alarms.descriptors_percent",
            \.alarms.descriptorsPercent,
            "80",
            1...100,
            "Raises descriptors_low when this percentage of file descriptors is in use. Descriptors reserved for "
                + "data files are not counted."
        ),
    ]
}
