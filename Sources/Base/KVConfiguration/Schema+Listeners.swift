import KVBase

// The settings of the listeners for clients and peers.

extension Schema {
    static let listeners = clientListeners + etcd + peerListener

    private static let listen = "The address to listen on. Port 0 picks a free port."

    private static let clientListeners: [Setting] = [
        .address("resp.listen", \.resp.listen, "127.0.0.1:6400", listen),
        .advertise("resp.advertise", \.resp.advertise, insteadOf: "resp.listen"),
        .flag("resp.tls", \.tls.isOnRESP, "false", "Enables TLS. Requires tls.certificate and tls.key."),
        .duration(
            "resp.idle_timeout",
            \.respLimits.idleTimeout,
            "1h",
            .milliseconds(0)...(.seconds(86_400)),
            "How long a connection may be idle before it is closed. 0ms means no limit."
        ),
        .duration(
            "resp.tcp_keepalive",
            \.respLimits.keepAliveDelay,
            "5m",
            .milliseconds(0)...(.seconds(7_200)),
            "How long a connection may be silent before TCP probes it, in whole seconds. 0ms turns the probes off."
        ),
        .duration(
            "resp.command_timeout",
            \.respLimits.commandTimeout,
            "60s",
            .milliseconds(100)...(.seconds(3_600)),
            "How long a client may take to send a complete command."
        ),
        .duration(
            "resp.write_timeout",
            \.respLimits.writeTimeout,
            "60s",
            .milliseconds(100)...(.seconds(3_600)),
            "How long a client may leave replies unread."
        ),
        .optionalText(
            "resp.notify_keyspace_events",
            \.respLimits.keyspaceEvents,
            .none("No notifications are published."),
            bytesMax: 32,
            "The keyspace notifications to publish, in Redis's letters, such as Ex. Use the same value on all nodes."
        ),
        .flag(
            "resp.lease_reads",
            \.respLimits.leaseReads,
            "false",
            "Lets a leader answer the reads of this node's Redis clients under its lease, without contacting a "
                + "majority. Needs raft.leases, and makes these reads rely on the nodes' clock rates. As a follower, "
                + "the node still serves the reads itself, and also stops forwarding the lease reads of HTTP and gRPC."
        ),
        .flag(
            "resp.coordinate_pipelines",
            \.respLimits.coordinatesPipelines,
            "true",
            "Lets a pipeline that would wait for many commits in several groups run at the coordinator, which needs "
                + "three commits. The pipeline's slots are locked meanwhile, and stay locked if shard 0's group then "
                + "loses its majority."
        ),
        .flag(
            "resp.roll_back_scripts",
            \.respLimits.rollsBackScripts,
            "false",
            "Undoes the writes and messages of a script or function that raises an error, although Redis keeps them. "
                + "The node that runs the script decides, so set the same value on all nodes."
        ),
        .optionalAddress("resp_cluster.listen", \.respCluster.listen, "The listener is off.", listen),
        .advertise("resp_cluster.advertise", \.respCluster.advertise, insteadOf: "resp_cluster.listen"),
        .optionalAddress("resp_sentinel.listen", \.respSentinel.listen, "The listener is off.", listen),
        .advertise("resp_sentinel.advertise", \.respSentinel.advertise, insteadOf: "resp_sentinel.listen"),
        .text(
            "resp_sentinel.master_name",
            \.sentinelMasterName,
            .text("mymaster"),
            bytesMax: 128,
            "The name under which clients ask for the master. Use the same value on all nodes."
        ),
        .address("http.listen", \.http.listen, "127.0.0.1:8080", listen),
        .advertise("http.advertise", \.http.advertise, insteadOf: "http.listen"),
        .flag("http.tls", \.tls.isOnHTTP, "false", "Enables TLS. Requires tls.certificate and tls.key."),
        .flag(
            "http.query_routes",
            \.httpLimits.queryRoutes,
            "false",
            "Serves GET /put?key=&val=, /get?key= and /delete?key=, for load tools that can only send GET."
        ),
        .optionalText(
            "http.cors_origins",
            \.httpLimits.corsOrigins,
            .none("None."),
            bytesMax: 4096,
            "The origins that browsers may call this listener from, separated by spaces, such as "
                + "https://app.example.com. * allows any origin."
        ),
        .flag(
            "http.console",
            \.httpLimits.servesConsole,
            "true",
            "Serves the console at /, and Redis commands at POST /v1/commands."
        ),
        .optionalText(
            "http.host_names",
            \.httpLimits.hostNames,
            .none("None."),
            bytesMax: 4096,
            "More host names that browsers may use without TLS and authentication, separated by spaces. "
                + "IP addresses, localhost and the advertised name always work."
        ),
        .duration(
            "http.idle_timeout",
            \.httpLimits.idleTimeout,
            "620s",
            .milliseconds(100) ... .seconds(3_600),
            "How long a connection may be idle between requests. Set it higher than your load balancer's idle "
                + "timeout. An unfinished request may pause for this long, but at most for 60s."
        ),
        .duration(
            "http.body_timeout",
            \.httpLimits.bodyTimeout,
            "30s",
            .milliseconds(100) ... .seconds(3_600),
            "How long a client may take to send a request body."
        ),
        .duration(
            "http.write_timeout",
            \.httpLimits.writeTimeout,
            "60s",
            .milliseconds(100) ... .seconds(3_600),
            "How long a client may leave a response unread."
        ),
        .address("grpc.listen", \.grpc.listen, "127.0.0.1:9080", listen),
        .advertise("grpc.advertise", \.grpc.advertise, insteadOf: "grpc.listen"),
        .flag("grpc.tls", \.tls.isOnGRPC, "false", "Enables TLS. Requires tls.certificate and tls.key."),
        .count(
            "grpc.calls",
            \.grpcLimits.calls,
            "128",
            1...65_536,
            "The maximum number of concurrent calls per connection. Clients queue further calls."
        ),
        .duration(
            "grpc.idle_timeout",
            \.grpcLimits.idleTimeout,
            "5m",
            .milliseconds(100) ... .seconds(86_400),
            "How long a connection may be idle before it is closed."
        ),
        .duration(
            "grpc.message_timeout",
            \.grpcLimits.messageTimeout,
            "30s",
            .milliseconds(100) ... .seconds(3_600),
            "How long a client may take to send its message after starting a call."
        ),
        .duration(
            "grpc.write_timeout",
            \.grpcLimits.writeTimeout,
            "60s",
            .milliseconds(100) ... .seconds(3_600),
            "How long a client may leave a response unread."
        ),
    ]

    private static let peerListener: [Setting] = [
        .address("peer.listen", \.peer.listen, "127.0.0.1:7400", listen),
        .optionalAddress(
            "peer.advertise",
            \.peer.advertise,
            "This node's address in cluster.nodes, else the same as peer.listen.",
            "The address that other nodes connect to. The host name is resolved for each new connection."
        ),
        .flag(
            "peer.tls",
            \.tls.isOnPeer,
            "false",
            "Enables mutual TLS between nodes, with certificates signed by tls.ca. It must be the same on every node."
        ),
        .duration(
            "peer.connect_timeout",
            \.peerLinks.connectTimeout,
            "1s",
            .milliseconds(50)...(.seconds(60)),
            "How long a connection to another node may take to open, handshake included."
        ),
        .duration(
            "peer.idle_timeout",
            \.peerLinks.idleTimeout,
            "2s",
            .milliseconds(100)...(.seconds(300)),
            "How long a peer may be silent before the connection is reopened. At least four times raft.heartbeat."
        ),
        .bytes(
            "peer.queue_bytes_max",
            \.peerLinks.queueBytesMax,
            "64MiB",
            1 << 20...1 << 32,
            "The size of the send queue per peer. If the queue is full, messages are dropped and resent later."
        ),
        .bytes(
            "peer.bulk_bytes_per_second",
            \.peerLinks.bulkBytesPerSecond,
            "32MiB",
            64 << 10...1 << 36,
            "The rate limit for sending snapshots, per peer."
        ),
        .bytes(
            "peer.standby_bytes_per_second",
            \.peerLinks.standbyBytesPerSecond,
            "32MiB",
            64 << 10...1 << 36,
            "The rate limit that this node's snapshots to standby zones share. They get an eighth of it during a repair."
        ),
    ]
}

extension Setting {
    static func advertise(_ path: String, _ field: any Field<HostPort?>, insteadOf listen: String) -> Setting {
        let documentation = "The address given to clients, if it differs from the listen address."
        return .optionalAddress(path, field, "The same as \(listen).", documentation)
    }
}
