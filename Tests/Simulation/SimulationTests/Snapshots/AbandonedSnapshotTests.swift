import KVBase
import KVNode
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// A snapshot transfer is so slow that the retained log exceeds its limit.
struct AbandonedSnapshotTests {
    @Test
    func
        `a snapshot whose log outgrows its bound is given up with an alarm, not begun again for a while, and arrives later`()
        throws
    {
        let stage = try SlowTransfer(seed: 11)
        #expect(!stage.alarmedNodes.isEmpty)
        try stage.repairLink()
        // The follower may still install the first snapshot, but the log entries that follow that snapshot have already
        // been truncated.
        let first = try #require(stage.others.compactMap(\.firstIndexes.last).min())
        let last = try #require(try stage.plain.node(stage.follower).logs.last?.lastIndex)
        #expect(last < first, "the leader has retried within half of its backoff")
        try stage.stopClients()
        #expect(try stage.isLevel && stage.alarmedNodes.isEmpty)
    }

    @Test func `who gave a snapshot up and leads no more forgets of it`() throws {
        let stage = try SlowTransfer(seed: 12)
        let former = try #require(stage.alarmedNodes.first)
        former.transferLeadership(of: nil, to: nil) { _ in }
        try stage.plain.run(for: .seconds(5))
        #expect(!stage.alarmedNodes.contains { $0 === former })
        try stage.repairLink()
        try stage.stopClients()
        #expect(try stage.isLevel && stage.alarmedNodes.isEmpty)
    }
}

private struct SlowTransfer {
    let plain: ScriptedCluster
    let follower: NodeID
    let others: [Node]
    private let clients: [SimulatedClient]

    /// Makes a follower need a snapshot, and delays its messages until the leader gives up, or for a minute.
    init(seed: UInt64) throws {
        // The clients of the slow follower must keep their pace, so that the log grows.
        plain = try ScriptedCluster.plain(seed: seed) {
            ($0.snapshotLogBytesMax, $0.readsAtFollowers) = (160 * 1_024, false)
        }
        clients = plain.startStringClients(plain.cluster.options.clients)
        follower = try plain.follower()
        let last = try plain.node(follower).logs.last?.lastIndex ?? 0
        plain.crash(follower, .keepAll)
        others = plain.runningNodes
        try plain.run(for: .seconds(60), inStepsOf: .milliseconds(100)) {
            others.allSatisfy { $0.firstIndexes.last ?? 0 > last + 1 }
        }
        plain.cluster.network.lag[follower] = 1_500_000_000
        plain.start(follower)
        for _ in 0..<600 {
            try plain.run(for: .milliseconds(100))
            if !alarmedNodes.isEmpty { break }
        }
    }

    /// The nodes that report an abandoned transfer.
    var alarmedNodes: [Node] { others.filter { $0.standingAlarms.contains { $0.alarm == .snapshotGivenUp } } }

    var isLevel: Bool { get throws { try plain.node(follower).appliedIndexes == others[0].appliedIndexes } }

    /// Ends the delay, and waits for almost half of the leader's backoff.
    func repairLink() throws {
        plain.cluster.network.lag[follower] = nil
        try plain.run(for: .seconds(28))
    }

    /// Stops the clients, and waits until the backoff has ended.
    func stopClients() throws {
        for client in clients { client.isStopped = true }
        try plain.run(for: .seconds(60))
    }
}
