import KVBase
import KVNode
import KVRequests
import KVSimulation

/// Simulates the permanent loss of a majority, followed by a recovery from one node that lacks the latest writes.
package enum RecoveryRun {
    /// Versions of one key.
    package struct Outcome: Sendable {
        /// The highest version issued before the loss.
        package var lost: UInt64 = 0
        /// The versions of writes after the recovery.
        package var next: [UInt64] = []
        /// The key's versions after another restart.
        package var kept: [UInt64] = []
    }

    // SENDABLE: the simulator runs in one thread.
    private final class Versions: ReplySink, @unchecked Sendable {
        var found: [UInt64] = []

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            if reply.outcome != .failed { found.append(reply.version) }
        }
    }

    /// - Throws: `SimulationViolation` if a node does not come up, or accepts no write.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        try calm.requireReady()
        let leader = try calm.leader(of: GroupID(1)).host
        let survivor = try calm.follower().host
        func ask(_ host: SimulatedCluster.Host, times: Int, isRead: Bool = false) -> [UInt64] {
            let versions = Versions()
            for _ in 0..<times {
                var batch = RequestBatch()
                Array("key".utf8).withUnsafeBytes {
                    if isRead { batch.get($0, tag: 0) } else { batch.put($0, $0, tag: 0) }
                }
                let filled = batch
                host.home?.execute { host.node?.submit(filled, to: versions) }
                world.run(for: .milliseconds(50))
            }
            return versions.found
        }
        var outcome = Outcome()
        _ = ask(leader, times: 3)
        for host in cluster.hosts where host !== survivor {
            cluster.network.cut(host.id, survivor.id)
            cluster.network.cut(survivor.id, host.id)
        }
        outcome.lost = ask(leader, times: 20).max() ?? 0
        for host in cluster.hosts {
            host.isWanted = host === survivor
            cluster.crash(host, .keepAll)
        }
        if let error = cluster.recover(survivor) {
            throw SimulationViolation("liveness", "it cannot be recovered: \(error)")
        }
        cluster.start(survivor)
        world.run(for: .seconds(5))
        outcome.next = ask(survivor, times: 3)
        cluster.crash(survivor, .loseAll)
        cluster.start(survivor)
        world.run(for: .seconds(5))
        outcome.kept = ask(survivor, times: 1, isRead: true) + ask(survivor, times: 1)
        return outcome
    }
}
