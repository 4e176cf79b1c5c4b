import KVBase

extension LoadedConfiguration {
    /// Finds values that are valid individually but contradict each other.
    func contradictions() -> [ConfigurationProblem] {
        memberContradictions() + listenerContradictions() + securityContradictions() + sizeContradictions()
            + keyspaceContradictions() + sentinelContradictions() + etcdContradictions() + leaseContradictions()
    }

    /// Creates a problem that points to where `path` was set.
    ///
    /// If `path` was not set, the problem points to where `other` was set.
    private func problem(_ path: String, with other: String? = nil, _ message: String) -> ConfigurationProblem {
        let origins = [path, other].compactMap { $0 }.compactMap { settings[$0]?.origin }
        let origin = origins.first { $0 != .byDefault } ?? .byDefault
        return ConfigurationProblem(origin: origin, message: "\(path): \(message)")
    }

    private func leaseContradictions() -> [ConfigurationProblem] {
        guard configuration.respLimits.leaseReads, !configuration.raft.leases else { return [] }
        return [problem("resp.lease_reads", "leases are off; expected raft.leases to be true too")]
    }

    private func keyspaceContradictions() -> [ConfigurationProblem] {
        guard let text = configuration.respLimits.keyspaceEvents, KeyspaceFlags(letters: text) == nil else { return [] }
        let message = "\(text) has an unknown letter; expected letters from A\(KeyspaceFlags.letters)"
        return [problem("resp.notify_keyspace_events", message)]
    }

    /// Checks that the master name has no spaces or commas, which separate the fields of `+switch-master` and of INFO.
    private func sentinelContradictions() -> [ConfigurationProblem] {
        let name = configuration.sentinelMasterName.utf8
        guard name.isEmpty || name.contains(where: { $0 <= 0x20 || $0 == UInt8(ascii: ",") }) else { return [] }
        return [
            problem("resp_sentinel.master_name", "clients cannot parse this name; expected one word without commas")
        ]
    }

    private func etcdContradictions() -> [ConfigurationProblem] {
        var problems: [ConfigurationProblem] = []
        let (etcd, shards) = (configuration.etcd, configuration.cluster.shards)
        // Skip this check for a node that joins, because it learns the number of shards from its cluster.
        if etcd.keyspace >= shards, configuration.cluster.join == nil {
            let text = "there is one keyspace for each initial shard; expected less than cluster.shards, \(shards)"
            problems.append(problem("etcd.keyspace", text))
        }
        if etcd.clientAuthority != nil, !configuration.tls.isOnEtcd {
            problems.append(problem("etcd.client_ca", "expected etcd.tls to be true too"))
        }
        return problems
    }

    private func memberContradictions() -> [ConfigurationProblem] {
        var problems: [ConfigurationProblem] = []
        let nodes = configuration.cluster.nodes
        if let join = configuration.cluster.join {
            let addresses = configuration.cluster.joinAddresses
            if let wrong = addresses.isEmpty ? join : addresses.first(where: { HostPort($0) == nil }) {
                problems.append(problem("cluster.join", "\(quoted(wrong)) is not an address; expected host:port"))
            }
        }
        if nodes.count > Member.countMax {
            problems.append(problem("cluster.nodes", "\(nodes.count) nodes; expected at most \(Member.countMax)"))
        }
        for (index, node) in nodes.enumerated() {
            if nodes[..<index].contains(where: { $0.id == node.id }) {
                problems.append(problem("cluster.nodes", "node \(node.id) is listed twice; expected unique ids"))
            }
            if let other = nodes[..<index].first(where: { $0.peer == node.peer }) {
                problems.append(
                    problem(
                        "cluster.nodes",
                        "\(node.peer) is the address of node \(other.id) and of node \(node.id); expected unique addresses"
                    )
                )
            }
            if nodes.count > 1 && (node.peer.port == 0 || node.peer.isWildcard) {
                problems.append(
                    problem(
                        "cluster.nodes",
                        "node \(node.id) cannot be reached at \(node.peer); expected a host and a port"
                    )
                )
            }
        }
        let id = configuration.node.id
        guard let own = nodes.first(where: { $0.id == id }) else {
            let ids = nodes.map(\.id.description).joined(separator: ", ")
            problems.append(problem("node.id", "node \(id) is not in cluster.nodes; expected one of \(ids)"))
            return problems
        }
        // A one-node cluster may change its address, because nodes that join later learn the advertised address.
        if nodes.count > 1, own.peer != configuration.peer.advertised {
            problems.append(
                problem(
                    "peer.advertise",
                    "\(configuration.peer.advertised) differs from node \(id)'s address in cluster.nodes; expected \(own.peer)"
                )
            )
        }
        return problems
    }

    private func listenerContradictions() -> [ConfigurationProblem] {
        var problems: [ConfigurationProblem] = []
        var listeners = [
            ("resp", configuration.resp), ("http", configuration.http), ("grpc", configuration.grpc),
            ("peer", configuration.peer),
        ]
        if let listener = configuration.respCluster.listener { listeners.append(("resp_cluster", listener)) }
        if let listener = configuration.respSentinel.listener { listeners.append(("resp_sentinel", listener)) }
        if let listener = configuration.etcd.address.listener { listeners.append(("etcd", listener)) }
        // The metrics address is never advertised, so it may be a wildcard.
        let metrics = configuration.metrics.listen.map { NodeConfiguration.Listener(listen: $0) }
        if let metrics { listeners.append(("metrics", metrics)) }
        for (index, (name, listener)) in listeners.enumerated() {
            for (otherName, other) in listeners[..<index] where collide(listener.listen, other.listen) {
                problems.append(
                    problem(
                        "\(name).listen",
                        with: "\(otherName).listen",
                        "\(listener.listen) is taken by \(otherName).listen (\(other.listen)); expected another port"
                    )
                )
            }
            if listener.advertised.isWildcard, name != "metrics" {
                problems.append(
                    problem(
                        "\(name).listen",
                        "\(listener.listen) is a wildcard address, which others cannot connect to; expected \(name).advertise to be set"
                    )
                )
            }
            if !configuration.isInsecure, !listener.listen.isLoopback, let lack = lack(of: name) {
                problems.append(
                    problem(
                        "\(name).listen",
                        "\(listener.listen) can be reached by other machines, but \(lack) is off; expected \(lack) to be true, "
                            + "a loopback address, or `insecure: true` at the top of the file"
                    )
                )
            }
        }
        return problems
    }

    /// The security setting that must still be enabled before `listener` may be exposed; nil if none is missing.
    private func lack(of listener: String) -> String? {
        let tls = configuration.tls
        if listener == "peer" { return tls.isOnPeer ? nil : "peer.tls" }
        let (isEncrypted, name) =
            switch listener {
            case "http", "metrics": (tls.isOnHTTP, "http")
            case "grpc": (tls.isOnGRPC, "grpc")
            case "etcd": (tls.isOnEtcd, "etcd")
            default: (tls.isOnRESP, "resp")
            }
        if !isEncrypted { return "\(name).tls" }
        return configuration.authentication.isRequired ? nil : "auth.required"
    }

    private func securityContradictions() -> [ConfigurationProblem] {
        let tls = configuration.tls
        var problems: [ConfigurationProblem] = []
        for (path, isOn) in [
            ("resp.tls", tls.isOnRESP), ("http.tls", tls.isOnHTTP), ("grpc.tls", tls.isOnGRPC),
            ("etcd.tls", tls.isOnEtcd), ("peer.tls", tls.isOnPeer),
        ] where isOn {
            if tls.certificate == nil { problems.append(problem(path, "expected tls.certificate to be set too")) }
            if tls.key == nil { problems.append(problem(path, "expected tls.key to be set too")) }
        }
        if tls.isOnPeer, tls.authority == nil { problems.append(problem("peer.tls", "expected tls.ca to be set too")) }
        return problems
    }

    private func collide(_ a: HostPort, _ b: HostPort) -> Bool {
        a.port == b.port && a.port != 0 && (a.plainHost == b.plainHost || a.isWildcard || b.isWildcard)
    }

    private func sizeContradictions() -> [ConfigurationProblem] {
        let raft = configuration.raft
        let storage = configuration.storage
        var problems: [ConfigurationProblem] = []
        func require(_ holds: Bool, _ path: String, _ other: String, _ message: @autoclosure () -> String) {
            if !holds { problems.append(problem(path, with: other, message())) }
        }
        require(
            raft.electionTimeout >= raft.heartbeat * 2,
            "raft.election_timeout",
            "raft.heartbeat",
            "\(formatDuration(raft.electionTimeout)) is too short for raft.heartbeat \(formatDuration(raft.heartbeat)); "
                + "expected at least \(formatDuration(raft.heartbeat * 2))"
        )
        require(
            configuration.peerLinks.idleTimeout >= raft.heartbeat * 4,
            "peer.idle_timeout",
            "raft.heartbeat",
            "\(formatDuration(configuration.peerLinks.idleTimeout)) is too short for raft.heartbeat "
                + "\(formatDuration(raft.heartbeat)); expected at least \(formatDuration(raft.heartbeat * 4))"
        )
        require(
            raft.inflightBytes >= raft.batchBytesMax,
            "raft.inflight_bytes",
            "raft.batch_bytes_max",
            "\(formatBytes(raft.inflightBytes)) is too small for one batch; expected at least raft.batch_bytes_max, "
                + formatBytes(raft.batchBytesMax)
        )
        // Longer strings are logged in parts, and the default limit on elements shrinks to fit.
        let valueBytes = min(configuration.limits.valueBytes ?? Limits.valueBytesDefault, Limits.valueBytesMax)
        require(
            raft.uncommittedBytesMax >= valueBytes,
            "raft.uncommitted_bytes_max",
            "limits.value_bytes",
            "\(formatBytes(raft.uncommittedBytesMax)) is too small for one value; expected at least "
                + "\(formatBytes(valueBytes)), or a lower limits.value_bytes"
        )
        require(
            configuration.log.retainBytes / 2 >= configuration.log.segmentBytes,
            "log.retain.bytes",
            "log.segment_bytes",
            "\(formatBytes(configuration.log.retainBytes)) is too small for two segments; expected at least "
                + formatBytes(configuration.log.segmentBytes * 2)
        )
        require(
            configuration.log.retainedMax >= configuration.log.retainBytes,
            "log.retained_max",
            "log.retain.bytes",
            "\(formatBytes(configuration.log.retainedMax)) is less than the log normally retains; expected at least log.retain.bytes, "
                + formatBytes(configuration.log.retainBytes)
        )
        if let cache = storage.blockCacheBytes, let budget = storage.memoryBudgetBytes {
            require(
                cache < budget,
                "storage.block_cache_bytes",
                "storage.memory_budget",
                "\(formatBytes(cache)) uses all of storage.memory_budget; expected less than \(formatBytes(budget))"
            )
        }
        if let limit = configuration.memoryLimitBytes,
            let claimed = storage.memoryBudgetBytes ?? storage.blockCacheBytes
        {
            let path = storage.memoryBudgetBytes == nil ? "storage.block_cache_bytes" : "storage.memory_budget"
            let needed = MemoryPlan.limitBytes(holding: claimed)
            require(
                limit >= needed,
                "memory.limit",
                path,
                "\(formatBytes(limit)) is too small for \(path), \(formatBytes(claimed)); expected at least "
                    + "\(formatBytes(needed)), or remove \(path)"
            )
        }
        require(
            storage.levelZeroCompactAt < storage.levelZeroSlowAt,
            "storage.l0.slow_at",
            "storage.l0.compact_at",
            "\(storage.levelZeroSlowAt) is reached before compaction starts; expected more than storage.l0.compact_at, "
                + "\(storage.levelZeroCompactAt)"
        )
        require(
            storage.levelZeroSlowAt < storage.levelZeroStopAt,
            "storage.l0.stop_at",
            "storage.l0.slow_at",
            "\(storage.levelZeroStopAt) is reached before writes are slowed; expected more than storage.l0.slow_at, "
                + "\(storage.levelZeroSlowAt)"
        )
        require(
            configuration.request.leaderWait <= configuration.request.timeout,
            "request.leader_wait",
            "request.timeout",
            "\(formatDuration(configuration.request.leaderWait)) is longer than a request may take; expected at most request.timeout, "
                + formatDuration(configuration.request.timeout)
        )
        return problems
    }
}
