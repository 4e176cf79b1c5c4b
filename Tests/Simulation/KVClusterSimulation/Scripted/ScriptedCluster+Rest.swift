import KVBase
import KVController
import KVNode
import KVRaft
import KVReplication
import KVRequests
import KVSimulation

// Waits for the cluster to settle, and checks it afterwards.

extension ScriptedCluster {
    /// Waits until nothing moves, no data group has a voter on a node that is down, and the driver is idle.
    package func waitForRest(seconds: UInt64 = 90) throws {
        let deadline = world.now + seconds * 1_000_000_000
        while true {
            try run(for: .milliseconds(300))
            guard let reason = try unrest ?? driverUnrest() else { return }
            guard world.now >= deadline else { continue }
            let driver = (try? driverUnrest()) ?? "the driver is idle"
            throw SimulationViolation("the cluster comes to rest", "\(reason)\n\(driver)\n\(watch.summary)")
        }
    }

    /// Describes a change that is still under way; nil if there is none.
    private var unrest: String? {
        if let shard = state.moves.keys.min() ?? state.unsettledShards.min() { return "shard \(shard) is moving" }
        if let split = state.plannedSplit { return "shard \(split.shard) is being split" }
        for group in state.groups.keys.sorted() {
            guard cluster.leader(of: group) != nil else { return "group \(group) has no leader" }
            guard !state.isChanging(group) else { return "group \(group) is changing" }
            guard group == .controller || state.voterNodes(of: group).allSatisfy(running.contains) else {
                return "group \(group) has a replica on a node that is down"
            }
        }
        return world.now < watch.changedAt + 300_000_000 ? "group 0 keeps changing" : nil
    }

    private func driverUnrest() throws -> String? {
        guard state.placement != nil else { return nil }
        let status = try order { $0.placement(completion: $1) }
        if status.isAtRest, status.waiting.allSatisfy(\.isBlocked), unrest == nil { return nil }
        return "the driver says: \(status.steps.map(\.text) + status.waiting.map(\.text))"
    }

    /// Checks that the running members hold exactly the replicas that group 0 names, and that these replicas are equal.
    ///
    /// Call it at rest, while no client writes.
    package func checkReplicas() throws {
        try eventually("all members become ready") { host, node in
            node.isReady && !node.hasMovingShards
                ? nil : "moves shards: \(node.hasMovingShards), alarms: \(node.standingAlarms.map(\.text))"
        }
        try eventually("the directories on disk equal the placements") { host, _ in
            let placed = state.groups.keys.filter { state.nodes(of: $0).contains(host.id) }.map { "\($0)" }.sorted()
            let stored = (try? host.disk.list(cluster.options.dataDirectory + "/groups")) ?? []
            return stored == placed ? nil : "has \(stored) instead of \(placed)"
        }
        try eventually("the replicas follow their placements and leaders") { _, node in
            node.hostedReplicas.first { !isLevel($0) }.map { "has \($0.configuration) in group \($0.id)" }
        }
        try compareDigests()
    }

    /// Verifies all collections, waits for the collector, and compares the replicas again.
    func auditCollections() throws -> [CollectionCount: Int] {
        let counts = try CollectionAudit.run(on: { runningMembers }, passSecond: { try run(for: .seconds(1)) })
        try compareDigests()
        return counts
    }

    var runningMembers: [SimulatedCluster.Host] { cluster.live.filter { state.nodes[$0.id] != nil } }

    private func isLevel(_ replica: GroupReplica) -> Bool {
        let placements = state.groups[replica.id] ?? [:]
        return replica.configuration.replicas == placements.keys.sorted()
            && replica.configuration.voters == placements.filter(\.value.isVoter).keys.sorted()
            && replica.appliedIndex == cluster.leader(of: replica.id)?.node?.hostedReplica(of: replica.id)?.lastIndex
    }

    /// Waits until `flaw` returns nil for every running member.
    private func eventually(_ invariant: String, _ flaw: (SimulatedCluster.Host, Node) -> String?) throws {
        // An abandoned snapshot keeps its files for 30 s.
        let deadline = world.now + 45_000_000_000
        while true {
            let flaws = runningMembers.compactMap { host in
                host.node.flatMap { flaw(host, $0) }.map { "node \(host.id) \($0)" }
            }
            guard let first = flaws.first else { return }
            guard world.now < deadline else { throw SimulationViolation(invariant, "\(first)\n\(watch.summary)") }
            try run(for: .milliseconds(70))
        }
    }

    private func compareDigests() throws {
        var seen: [(node: NodeID, digest: TabletDigest)] = []
        for host in runningMembers {
            let digests = try ask(host.id) { $0.digest(completion: $1) }.get()
            for group in state.dataGroups where state.nodes(of: group).contains(host.id) {
                let held = digests.filter { $0.group == group }.map(\.shard).sorted()
                guard held != state.shardMap?.shards(of: group) else { continue }
                let details = "node \(host.id) holds \(held) in group \(group)\n\(watch.summary)"
                throw SimulationViolation("each replica holds the shards of its group", details)
            }
            for own in digests {
                let other = seen.first {
                    ($1.group, $1.shard, $1.appliedIndex) == (own.group, own.shard, own.appliedIndex)
                        && ($1.hash, $1.keys) != (own.hash, own.keys)
                }
                if let other {
                    throw SimulationViolation("replicas equal at equal applied index", "\(other)\n\(host.id): \(own)")
                }
                seen.append((host.id, own))
            }
        }
    }
}
