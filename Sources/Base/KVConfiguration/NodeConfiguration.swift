package import KVBase

/// An initial member of the cluster.
package struct Member: Hashable, Sendable {
    package let id: NodeID
    /// The address at which other nodes reach this member.
    package let peer: HostPort

    package init(id: NodeID, peer: HostPort) {
        self.id = id
        self.peer = peer
    }
}

package enum Compression: String, CaseIterable, Sendable {
    case zstd
    case none
}

/// The lowest severity that a node logs.
package enum LogLevel: String, CaseIterable, Sendable {
    case trace
    case debug
    case info
    case notice
    case warning
    case error
    case critical
}

package enum LogFormat: String, CaseIterable, Sendable {
    case text
    case json
}

/// A node's whole configuration, typed and validated.
///
/// `Schema` defines each field's meaning, range and default. The loader sets every field from there.
package struct NodeConfiguration: Sendable, Equatable {
    package struct Node: Sendable, Equatable {
        package var id = NodeID(0)
        package var dataDirectory = ""
        package var zone: String?
    }
    /// The cluster as it is first set up.
    package struct Cluster: Sendable, Equatable {
        package var name = ""
        /// The value of `cluster.nodes`.
        ///
        /// If the setting is absent, the loader lists just this node, so the array is never empty.
        package var nodes: [Member] = []
        package var join: String?
        package var joinAddresses: [String] {
            (join ?? "").split { $0 == "," || $0.isWhitespace }.map(String.init)
        }
        package var shards = 0
        package var featureLevel = 0
    }
    package struct Listener: Sendable, Equatable {
        package var listen = HostPort(host: "", port: 0)
        /// The address given to clients and peers; the loader defaults it to `listen`.
        package var advertise: HostPort?
        package var advertised: HostPort { advertise ?? listen }
    }
    /// The settings under `tls`, and which listeners use TLS.
    package struct TLS: Sendable, Equatable {
        package var certificate: String?
        package var key: String?
        /// The value of `tls.ca`.
        package var authority: String?
        package var reloadInterval = Duration.zero
        package var requiresForwardSecrecy = true
        /// The value of `resp.tls`.
        package var isOnRESP = false
        /// The value of `http.tls`.
        package var isOnHTTP = false
        /// The value of `grpc.tls`.
        package var isOnGRPC = false
        /// The value of `etcd.tls`.
        package var isOnEtcd = false
        /// The value of `peer.tls`.
        package var isOnPeer = false
        /// Whether any listener uses TLS.
        package var isOn: Bool { isOnRESP || isOnHTTP || isOnGRPC || isOnEtcd || isOnPeer }
    }
    /// The settings under `auth`.
    package struct Authentication: Sendable, Equatable {
        package var isRequired = false
        package var bootstrapFile: String?
        package var recoveryFile: String?
    }
    /// A listener that can be turned off.
    package struct OptionalListener: Sendable, Equatable {
        /// The address to listen on; nil if the listener is off.
        package var listen: HostPort?
        /// The address given to clients.
        package var advertise: HostPort?
        package var listener: Listener? {
            listen.map { Listener(listen: $0, advertise: advertise) }
        }
    }
    /// The settings under `resp`, other than its addresses.
    package struct RESPLimits: Sendable, Equatable {
        /// The value of `resp.idle_timeout`; zero disables the timeout.
        package var idleTimeout: Duration = .seconds(3_600)
        /// The value of `resp.tcp_keepalive`; zero sends no probes.
        package var keepAliveDelay: Duration = .seconds(300)
        package var commandTimeout: Duration = .seconds(60)
        package var writeTimeout: Duration = .seconds(60)
        /// The value of `resp.notify_keyspace_events`.
        package var keyspaceEvents: String?
        package var leaseReads = false
        package var coordinatesPipelines = true
        package var rollsBackScripts = false
    }
    /// The settings under `http`, other than its addresses.
    package struct HTTPLimits: Sendable, Equatable {
        package var queryRoutes = false
        /// The value of `http.cors_origins`: origins with spaces between them.
        package var corsOrigins: String?
        /// The value of `http.console`.
        package var servesConsole = true
        /// The value of `http.host_names`: names with spaces between them.
        package var hostNames: String?
        package var idleTimeout: Duration = .seconds(620)
        package var bodyTimeout: Duration = .seconds(30)
        package var writeTimeout: Duration = .seconds(60)
    }
    /// The settings under `grpc`, other than its addresses.
    package struct GRPCLimits: Sendable, Equatable {
        package var idleTimeout: Duration = .seconds(300)
        package var messageTimeout: Duration = .seconds(30)
        package var writeTimeout: Duration = .seconds(60)
        package var calls = 0
    }
    package struct Raft: Sendable, Equatable {
        package var heartbeat = Duration.zero
        package var electionTimeout = Duration.zero
        package var batchBytesMax = 0
        package var inflightMessages = 0
        package var inflightBytes = 0
        package var uncommittedBytesMax = 0
        package var leases = false
        package var followerReads = false
    }
    package struct Log: Sendable, Equatable {
        /// The value of `log.dir`; nil means the `log` folder in the data directory.
        package var directory: String?
        package var segmentBytes = 0
        package var retainBytes = 0
        /// The value of `log.retain.entries`; 0 means no limit.
        package var retainEntries = 0
        /// The value of `log.retain.time`; zero is forever.
        package var retainTime = Duration.zero
        /// The value of `log.retained_max`.
        package var retainedMax = 0
    }
    package struct Storage: Sendable, Equatable {
        package var memtableBytes = 0
        package var memoryBudgetBytes: Int?
        package var blockCacheBytes: Int?
        package var compression = Compression.none
        package var levelZeroCompactAt = 0
        package var levelZeroSlowAt = 0
        package var levelZeroStopAt = 0
        package var checkedBytesPerSecond = 0
        package var readThreads = 0
        package var backgroundThreads = 0
    }
    package struct RequestLimits: Sendable, Equatable {
        package var keyBytes = 0
        package var valueBytes: Int?
        package var atomicBytes: Int?
        package var atomicReadBytes: Int?
        package var scriptMemoryBytes: Int?
        package var scriptSteps = 0
        package var scriptTime = Duration.zero
        package var loadedScriptBytes = 0
        package var watchedKeys = 0
        package var connections = 0
        package var pipeline = 0
    }
    package struct Request: Sendable, Equatable {
        package var leaderWait = Duration.zero
        package var timeout = Duration.zero
    }
    /// The settings under `peer`, other than its addresses.
    package struct PeerLinks: Sendable, Equatable {
        package var connectTimeout = Duration.zero
        package var idleTimeout = Duration.zero
        package var queueBytesMax = 0
        package var bulkBytesPerSecond = 0
        package var standbyBytesPerSecond = 0
    }
    package struct Threads: Sendable, Equatable {
        /// The value of `threads.loops`; 0 lets the node choose.
        package var loops = 0
        /// The value of `threads.group_loops`; 0 lets the node choose.
        package var groupLoops = 0
        /// The value of `threads.io_uring`.
        package var usesIOURing = true
    }
    package struct Logging: Sendable, Equatable {
        package var level = LogLevel.info
        package var format = LogFormat.text
        package var slowRequest = Duration.zero
    }
    package struct Metrics: Sendable, Equatable {
        /// The value of `metrics.listen`: an optional extra address for metrics and health checks.
        package var listen: HostPort?
        /// The value of `metrics.requests`.
        package var countsRequests = true
    }
    package struct Alarms: Sendable, Equatable {
        package var diskFreeBytes = 0
        package var memoryPercent = 0
        package var descriptorsPercent = 0
    }

    package var isInsecure = false
    package var node = Node()
    package var cluster = Cluster()
    package var placement = Placement()
    /// The values of `resp.listen` and `resp.advertise`.
    package var resp = Listener()
    /// The values of `resp_cluster.listen` and `resp_cluster.advertise`.
    package var respCluster = OptionalListener()
    /// The values of `resp_sentinel.listen` and `resp_sentinel.advertise`.
    package var respSentinel = OptionalListener()
    package var sentinelMasterName = ""
    /// The other settings under `resp`, for all listeners of the Redis protocol.
    package var respLimits = RESPLimits()
    /// The values of `http.listen` and `http.advertise`.
    package var http = Listener()
    /// The other settings under `http`.
    package var httpLimits = HTTPLimits()
    /// The values of `grpc.listen` and `grpc.advertise`.
    package var grpc = Listener()
    /// The other settings under `grpc`.
    package var grpcLimits = GRPCLimits()
    package var etcd = Etcd()
    /// The values of `peer.listen` and `peer.advertise`.
    package var peer = Listener()
    /// The other settings under `peer`.
    package var peerLinks = PeerLinks()
    package var tls = TLS()
    package var authentication = Authentication()
    package var raft = Raft()
    package var log = Log()
    /// The value of `memory.limit`; nil for a share of the machine's memory.
    package var memoryLimitBytes: Int?
    package var storage = Storage()
    package var limits = RequestLimits()
    package var request = Request()
    package var threads = Threads()
    package var logging = Logging()
    package var metrics = Metrics()
    package var alarms = Alarms()
}

extension Duration {
    /// Whole nanoseconds, 0 if it is negative.
    package var wholeNanoseconds: UInt64 {
        let (seconds, attoseconds) = components
        guard seconds >= 0, attoseconds >= 0 else { return 0 }
        return UInt64(seconds) &* 1_000_000_000 &+ UInt64(attoseconds / 1_000_000_000)
    }
}
