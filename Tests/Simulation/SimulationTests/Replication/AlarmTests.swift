import KVBase
import KVNode
import KVNodeCore
import KVSimulation
import Testing

@testable import KVClusterSimulation

struct AlarmTests {
    private func busyCluster(seed: UInt64) throws -> ScriptedCluster {
        let plain = try ScriptedCluster.plain(seed: seed)
        try plain.requireReady()
        plain.startStringClients(1)
        return plain
    }

    /// Lets time pass, and returns the alarms of all nodes.
    private func alarms(of plain: ScriptedCluster, after duration: Duration) throws -> [NodeAlarm] {
        try plain.run(for: duration)
        return plain.runningNodes.flatMap { $0.standingAlarms.map(\.alarm) }
    }

    @Test func `a commit that stands still on a leader raises an alarm, which clears itself`() throws {
        let plain = try busyCluster(seed: 11)
        #expect(try alarms(of: plain, after: .seconds(1)) == [])
        // The followers still answer the leader's heartbeats.
        plain.cluster.network.losesEntries = true
        #expect(try alarms(of: plain, after: .seconds(15)) == [.commitStalled])
        plain.cluster.network.losesEntries = false
        #expect(try alarms(of: plain, after: .seconds(5)) == [])
    }

    @Test func `a node without a majority raises an alarm for each group, which clears itself`() throws {
        let plain = try busyCluster(seed: 13)
        #expect(try alarms(of: plain, after: .seconds(1)) == [])
        for id in plain.founders.dropFirst() { plain.crash(id, .loseAll) }
        #expect(try alarms(of: plain, after: .seconds(15)) == [.leaderless, .leaderless])
        for id in plain.founders.dropFirst() { plain.start(id) }
        #expect(try alarms(of: plain, after: .seconds(5)) == [])
    }

    @Test func `a clock that is an hour slow raises an alarm on every host, which clears itself`() throws {
        let plain = try busyCluster(seed: 12)
        let clock = plain.cluster.host(NodeID(1)).clock
        #expect(try alarms(of: plain, after: .seconds(1)) == [])
        clock.wallOffsetMilliseconds -= 3_600_000
        #expect(try alarms(of: plain, after: .seconds(15)) == [.clockBehind, .clockBehind, .clockBehind])
        clock.wallOffsetMilliseconds += 3_600_000
        #expect(try alarms(of: plain, after: .seconds(5)) == [])
    }
}
