import KVBase
import KVNode
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// A node's files are damaged or outdated, although its disk reports no error.
struct DamagedDiskTests {
    /// A bit in a table's header, which key lookups do not read.
    private static let headerBit = 8 * 20

    private func dataTables(on disk: SimulatedFileSystem) throws -> [String] {
        let tables = disk.allFiles().filter { $0.contains("groups/1/") && $0.hasSuffix(".sst") }
        try #require(!tables.isEmpty, "no table was written: \(disk.allFiles())")
        return tables
    }

    @Test func `a bit that turned over in a table that nobody reads is found, and the replica rebuilt`() throws {
        let plain = try ScriptedCluster.plain(seed: 8)
        let follower = try plain.follower()
        let (node, disk) = (try plain.node(follower), plain.disk(of: follower))
        let client = plain.startStringClients(1)[0]
        try plain.run(for: .seconds(20))
        client.isStopped = true
        disk.flipBit(Self.headerBit, of: try dataTables(on: disk)[0])
        // The background check verifies every table once in this time.
        try plain.run(for: .seconds(340))
        #expect(node.rebuilds == 1)
        #expect(node.standingAlarms.map(\.text) == [])
    }

    @Test func `a node alone whose table is damaged goes on serving while another joins`() throws {
        // This kind of fault only adds the spare hosts.
        let plain = try ScriptedCluster.plain(seed: 3) { ($0.nodes, $0.faults) = (1, [.membership]) }
        let (founder, newcomer) = (try plain.leader(of: .controller), NodeID(2))
        let (node, disk) = (try plain.node(founder), plain.disk(of: founder))
        let client = plain.startStringClients(1)[0]
        try plain.run(for: .seconds(20))
        let servedAlone = client.ok
        #expect(servedAlone > 300)

        // Damage every table, because compactions may delete some of them.
        for table in try dataTables(on: disk) { disk.flipBit(Self.headerBit, of: table) }
        plain.tell(founder) {
            $0.change(.add(newcomer, peerAddress: ScriptedCluster.address(newcomer), staysLearner: true)) { _ in }
        }
        plain.start(newcomer)
        // Collect the alarms every second, because a compaction may remove the damaged tables and clear the alarm.
        var alarms: Set<String> = []
        for _ in 0..<20 {
            try plain.run(for: .seconds(1))
            alarms.formUnion(node.standingAlarms.map(\.text))
        }
        #expect(client.ok - servedAlone > 300)
        #expect(node.quarantines.map(\.reason) == [])
        #expect(alarms.contains { $0.contains("a table needed for a snapshot is damaged") })
    }

    @Test func `a node whose files are an older copy takes no part, also when it is started again`() throws {
        let plain = try ScriptedCluster.plain(seed: 5)
        let follower = try plain.follower()
        let client = plain.startStringClients(1)[0]
        try plain.run(for: .seconds(2))
        let copy = plain.disk(of: follower).copy()
        try plain.run(for: .seconds(10))
        plain.crash(follower, .keepAll)
        plain.cluster.host(follower).disk = copy
        let servedBefore = client.ok
        for _ in 0..<2 {
            plain.start(follower)
            try plain.run(for: .seconds(8))
            let stops = Dictionary(try plain.node(follower).stops.map { ($0.group, $0.reason) }) { first, _ in first }
            // All groups share one log, so they all stop when one detects the problem.
            #expect(Set(stops.keys) == [.controller, GroupID(1)])
            #expect(Set(stops.values).count == 1)
            #expect(stops.values.allSatisfy { $0.contains("but its log ends at") }, "\(stops)")
            plain.crash(follower, .keepAll)
        }
        #expect(client.ok - servedBefore > 300)
    }
}
