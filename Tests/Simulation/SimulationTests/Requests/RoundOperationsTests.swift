import KVAdminModel
import KVBase
import KVClusterSimulation
import KVController
import KVOperations
import KVReplication
import KVRequests
import KVService
import KVShard
import Testing

/// Checks how a cluster enables transactions across groups, and how operators see them.
@Suite struct RoundOperationsTests {
    /// Locks the key `foo` for a round that has no coordinator, and returns the key's leader.
    private func lock(_ cluster: ScriptedCluster) throws -> NodeID {
        let (slot, leader) = (Slot(key: Array("foo".utf8)), try cluster.leader(of: GroupID(1)))
        let command = RoundCommand(RoundID(counter: 1), .lock([slot], RowQuery()))
        _ = try cluster.submit(command.batch(in: slot), at: leader)[0].get()
        return leader
    }

    private func measure(_ cluster: ScriptedCluster, _ node: NodeID) throws -> NodeMeasurements {
        try cluster.ask(node) { $0.measure(completion: $1) }
    }

    @Test(arguments: [true, false]) func `a slow request names its lock wait`(isWrite: Bool) throws {
        let cluster = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) { $0.slowRequestNanoseconds = 20_000_000 }
        let leader = try lock(cluster)
        if isWrite { try cluster.put("foo", "1", at: leader) } else { _ = try cluster.get("foo", at: leader) }
        try cluster.run(for: .milliseconds(100))
        let found = try measure(cluster, leader)
        let records = found.timings.slow.newestFirst.filter { $0.keyText == "foo" }
        try #require(records.count == 1)
        #expect(records[0].knownStages.max { $0.nanoseconds < $1.nanoseconds }?.name == "lock")
        #expect((records[0].index > 0) == isWrite)
        #expect(found.timings.lockWaits.total == 1)
        #expect(found.locks == (0, 1))
    }

    @Test func `a lock raises the alarm only if it outlasts any job, and until it ends`() throws {
        let cluster = try ScriptedCluster(seed: 2, nodes: 3, spares: 0) {
            ($0.group.plantedBugs, $0.group.requestTimeoutNanoseconds) = ([.neverResolves], 2_000_000_000)
        }
        let leader = try lock(cluster)
        try cluster.run(for: .seconds(3))
        #expect(try measure(cluster, leader).locks.shards == 1 && measure(cluster, leader).alarms.isEmpty)
        try cluster.run(for: .seconds(2))
        #expect(try measure(cluster, leader).alarms == [.slotsLocked])
        let finish = RoundCommand(RoundID(counter: 1), .finish(nil))
        _ = try cluster.submit(finish.batch(in: Slot(key: Array("foo".utf8))), at: leader)
        try cluster.run(for: .milliseconds(100))
        #expect(try measure(cluster, leader).alarms.isEmpty)
    }
}
