import KVBase
import KVClusterSimulation
import KVNode
import KVShard
import KVSimulation
import KVStorage
import Testing

@testable import KVReplication

/// Tests that a group's logged time survives even if no tablet stores it, so that expired keys stay expired.
struct LoggedTimeTests {
    private static let group = GroupID(1)
    private let placed: ScriptedCluster

    init() throws { placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) }

    private func replica(_ id: NodeID) throws -> GroupReplica {
        try #require(try placed.node(id).hostedReplica(of: Self.group))
    }

    private func start(_ id: NodeID) throws {
        placed.start(id)
        try placed.wait("the group opens") { (try? placed.node(id))?.hostedReplica(of: Self.group) != nil }
    }

    /// Logs a command for a shard that the group lacks, as a leader whose clock is an hour ahead; returns its time.
    private func logTimeAhead() throws -> UInt64 {
        let time: UInt64 = try placed.ask(placed.leader(of: Self.group)) { node, answer in
            guard let leader = node.hostedReplica(of: Self.group) else { return }
            var entry = EntryBuilder()
            entry.appendAdvanceTime(shard: ShardID(99), epoch: Epoch(1))
            let time = leader.logTime + 3_600_000
            guard (try? leader.propose(.commands, entry.take(), time: time)) != nil else { return }
            leader.host.turnEnd.ask()
            answer(time)
        }
        try placed.run(for: .milliseconds(500))
        return time
    }

    /// Truncates the whole log of a node, and restarts the node.
    private func restartWithoutLog(_ id: NodeID) throws {
        let stopping = try replica(id)
        let applied: LogIndex = try placed.ask(id) { node, answer in
            guard let own = node.hostedReplica(of: Self.group) else { return }
            own.flush(through: own.appliedIndex)
            answer(own.appliedIndex)
        }
        try placed.wait("the log is truncated") { stopping.durableTruncatedIndex >= applied }
        placed.crash(id, .loseAll)
        try start(id)
    }

    private func expectOnlyGroupKnows(_ time: UInt64, at id: NodeID) throws {
        let replica = try replica(id)
        try #require(replica.tablets.allSatisfy { $0.tablet.mark.loggedTime < time })
        #expect(replica.machine.loggedTime == time)
    }

    @Test func `the time of a truncated entry survives a restart`() throws {
        let time = try logTimeAhead()
        for id in placed.running {
            try restartWithoutLog(id)
            try expectOnlyGroupKnows(time, at: id)
        }
        // The cluster's invariants check the time of this write.
        try placed.run(for: .seconds(5))
        try placed.write(keys: 1)
    }

    @Test func `a snapshot carries the time, and its receiver stores it`() throws {
        let leader = try placed.leader(of: Self.group)
        let late = try #require(placed.running.first { $0 != leader })
        let missed = try replica(late).appliedIndex + 10
        placed.crash(late, .loseAll)
        try placed.run(for: .seconds(2))
        try placed.write(keys: 300, valueBytes: 1_000)
        let sender = try replica(placed.leader(of: Self.group))
        try placed.wait("the log drops what the node missed") { sender.firstIndex > missed }
        let time = try logTimeAhead()
        try start(late)
        let receiver = try replica(late)
        try placed.wait("the snapshot is installed") { receiver.appliedIndex >= sender.appliedIndex }
        try #require(receiver.store.state.installedIndex == receiver.appliedIndex)
        try expectOnlyGroupKnows(time, at: late)
        placed.crash(late, .loseAll)
        try start(late)
        try expectOnlyGroupKnows(time, at: late)
    }
}
