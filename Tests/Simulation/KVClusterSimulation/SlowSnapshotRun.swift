import KVBase
import KVNode
import KVSimulation

/// A snapshot transfer is so slow that the retained log exceeds its limit.
package enum SlowSnapshotRun {
    package struct Outcome: Sendable {
        /// Whether the leader reported that it had abandoned the transfer.
        package var isGivenUp = false
        /// Whether the leader retried too early, within half of its backoff.
        package var isHurried = false
        /// Whether the follower finally caught up, and the alarm cleared.
        package var isLevel = false
        /// Whether the leader forgot the aborted transfer after losing leadership.
        package var isForgotten = false
    }

    /// Runs the scenario.
    ///
    /// If `leaderMoves` is true, the leader hands over leadership after aborting the snapshot transfer.
    package static func run(seed: UInt64, leaderMoves: Bool = false) throws -> Outcome {
        // The clients of the slow follower must keep their pace, so that the log grows.
        let calm = CalmCluster(seed: seed) { ($0.snapshotLogBytesMax, $0.readsAtFollowers) = (160 * 1_024, false) }
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        let clients = calm.clients(cluster.options.clients)
        let host = try calm.follower().host
        let last = host.node?.logs.last?.lastIndex ?? 0
        cluster.crash(host, .keepAll)
        let others = cluster.hosts.filter { $0 !== host }
        for _ in 0..<600 where !others.allSatisfy({ $0.node?.firstIndexes.last ?? 0 > last + 1 }) {
            world.run(for: .milliseconds(100))
        }
        func givingUp() -> [SimulatedCluster.Host] {
            others.filter { $0.node?.standingAlarms.contains { $0.alarm == .snapshotGivenUp } == true }
        }
        // Delay the Raft messages to the follower.
        cluster.network.lag[host.id] = 1_500_000_000
        cluster.start(host)
        var outcome = Outcome()
        for _ in 0..<600 where !outcome.isGivenUp {
            world.run(for: .milliseconds(100))
            outcome.isGivenUp = !givingUp().isEmpty
        }
        if leaderMoves, let old = givingUp().first {
            old.node?.transferLeadership(of: nil, to: nil) { _ in }
            world.run(for: .seconds(5))
            outcome.isForgotten = !givingUp().contains { $0 === old }
        }
        cluster.network.lag[host.id] = nil
        world.run(for: .seconds(28))
        // The follower may still install the first snapshot, but the log entries that follow that snapshot have already
        // been truncated.
        let first = others.compactMap { $0.node?.firstIndexes.last }.min() ?? 0
        outcome.isHurried = host.node?.logs.last?.lastIndex ?? .max >= first
        for client in clients { client.isStopped = true }
        world.run(for: .seconds(60))
        outcome.isLevel =
            host.node?.appliedIndexes == others.first?.node?.appliedIndexes && givingUp().isEmpty
        return outcome
    }
}
