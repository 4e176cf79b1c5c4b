import KVBase
import KVLinearizability
import KVNode
import KVSimulation

/// Crashes a follower at successive disk operations while it installs a snapshot.
package enum SnapshotCrashRun {
    package struct Outcome: Sendable {
        /// The number of power losses before the follower caught up.
        package var crashes = 0
        /// The number of snapshots that the follower installed.
        package var installed = 0
    }

    /// For each of `operations`, makes the follower need a snapshot and cuts its power in that disk operation.
    /// - Throws: `SimulationViolation` if the follower does not catch up, or the clients' history is wrong.
    package static func run(seed: UInt64, inOperations operations: [Int]) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        var outcome = Outcome()
        func reach(_ what: String, _ isSo: () throws -> Bool) throws {
            for _ in 0..<200 where try !isSo() { world.run(for: .milliseconds(100)) }
            guard try isSo() else {
                let states = cluster.hosts.map { $0.refusal ?? $0.node?.summary ?? "down" }
                throw SimulationViolation("liveness", "\(what): \(states)")
            }
        }
        for operation in operations {
            let host = try calm.follower().host
            let others = cluster.hosts.filter { $0 !== host }
            let clients = calm.clients(cluster.options.clients)
            let last = host.node?.logs.last?.lastIndex ?? 0
            cluster.crash(host, .keepAll)
            try reach("the log goes on past what a follower has") {
                others.allSatisfy { $0.node?.firstIndexes.last ?? 0 > last + 1 }
            }
            cluster.start(host)
            var hasCrashed = false
            cluster.losePower(host, inOperation: operation) {
                hasCrashed = true
                cluster.start(host)
            }
            try reach("node \(host.id) follows again after a crash in operation \(operation)") {
                guard let node = host.node, node.isReady, let own = node.appliedIndexes.last else { return false }
                let others = others.compactMap { $0.node?.appliedIndexes.last }
                return own + 200 > others.max() ?? .max
            }
            if hasCrashed { outcome.crashes += 1 }
            // Cancel the power loss if it has not happened yet.
            host.disk.observer = nil
            host.disk.faults.crashAt = nil
            outcome.installed += Int(host.node?.storageCounters.snapshotsInstalled ?? 0)
            for client in clients { client.isStopped = true }
            // Wait until the leader stops retaining the log for the installed snapshot.
            world.run(for: .seconds(32))
        }
        try reach("all come to rest") {
            let applied = cluster.hosts.map { $0.node?.appliedIndexes ?? [] }
            return applied.allSatisfy { $0 == applied[0] && !$0.isEmpty }
        }
        world.run(for: .seconds(2))
        let digests = try cluster.hosts.map { try digest(of: $0, world) }
        guard digests.allSatisfy({ $0 == digests[0] }) else {
            throw SimulationViolation("replicas equal at equal applied index", "\(digests)")
        }
        if case .violation(let report) = LinearizabilityChecker(KeyValueModel()).check(calm.recorder.operations) {
            throw SimulationViolation("linearizability", report.description)
        }
        return outcome
    }

    private static func digest(of host: SimulatedCluster.Host, _ world: SimulatedWorld) throws -> [String] {
        final class Box: @unchecked Sendable {  // SENDABLE: one thread.
            var found: [String]?
        }
        let box = Box()
        host.node?.digest { result in
            guard case .success(let shards) = result else { return }
            box.found = shards.map { "\($0.group) \($0.shard) \($0.keys) \($0.hash)" }
        }
        world.run(for: .seconds(5))
        guard let found = box.found else {
            throw SimulationViolation("replicas can be read", "node \(host.id) gives no digest")
        }
        return found
    }
}
