import KVBase
import KVController
import KVPlacement
import KVService
import Testing

@Suite struct BalanceTests {
    @Test func `three nodes keep their one group`() throws {
        var cluster = try ModelCluster("---")
        cluster.cycle()
        #expect(cluster.status.isAtRest && cluster.last.commands.isEmpty)
        let met = cluster.status.goals.filter(\.isMet).map(\.goal)
        #expect(met == ["replicas", "drain", "zones", "disks", "bytes", "leaders"])
    }

    @Test(arguments: ["abc", "abcabc", "------", "abcabcabcabc", "------------"])
    func `24 groups and their leaders come out even without sending data`(zones: String) throws {
        var cluster = try ModelCluster(zones, perGroup: 2)
        cluster.settle()
        #expect(Set(cluster.replicaCounts) == [72 / zones.count])
        #expect(Set(cluster.leaderCounts) == [24 / zones.count])
        #expect(cluster.sentBytes == 0)
        #expect(cluster.status.controllers.count == (zones.count == 3 ? 3 : 5))
    }

    @Test(arguments: ["----", "-----", "-------", "abca", "abcabca", "aabbb", "abcdab--"], [3, 5])
    func `the upgrade in place sends nothing, as its forecast says`(zones: String, replicas: Int) throws {
        var cluster = try ModelCluster(zones, shards: 16, replicas: nil)
        cluster.settings.splitBytes = 0
        for shard in [2, 3, 11] { cluster.shardBytes[shard] *= UInt64(shard) }
        cluster.restartDriver()
        cluster.cycle()
        #expect(cluster.last.commands.isEmpty)
        let plan = cluster.driver.forecast(cluster.situation, after: [.placementOn(replicas: replicas)])
        try cluster.order(.turnOn(replicas: replicas))
        cluster.settle()
        cluster.cycle(after: 3_600 * second)
        #expect(cluster.sentBytes == 0 && plan.bytes == 0)
        #expect(plan.result.groups.map(\.nodes) == cluster.status.groups.map(\.nodes))
        #expect(Set(cluster.status.groups.map(\.nodes.count)) == [min(replicas, zones.count)])
        #expect(plan.lossesSurvivedBefore == (zones.count - 1) / 2)
        #expect(plan.lossesSurvivedAfter == (min(replicas, zones.count) - 1) / 2)
    }

    @Test(arguments: ["abcabca", "abcabcd", "abcabc-", "-------"], [(48, 2), (48, 0), (16, 0)])
    func `a seventh node costs at most a tenth more than a seventh of all bytes`(
        zones: String,
        sizes: (Int, Int)
    ) throws {
        var cluster = try ModelCluster(String(zones.prefix(6)), shards: sizes.0, perGroup: sizes.1)
        cluster.settle()
        cluster.add(String(zones.suffix(1)))
        cluster.settle()
        let seventh = Double(3 * UInt64(sizes.0) * gibibyte) / 7
        #expect((0.7...1.1).contains(Double(cluster.sentBytes) / seventh))
        #expect(cluster.sentBytes == cluster.status.nodes[6].bytes)
    }

    @Test func `a larger zone shares one copy among more nodes, and the status says so`() throws {
        var cluster = try ModelCluster.settled("abcabc")
        cluster.add("a")
        cluster.settle()
        #expect(cluster.replicaCounts == [8, 12, 12, 8, 12, 12, 8])
        #expect(cluster.explanations.contains("zones win over bytes"))
    }

    @Test(arguments: ["abc", "---"], [0, gibibyte])
    func `growing from 3 to 6 to 12 nodes moves no replica twice`(zones: String, shardBytes: UInt64) throws {
        var cluster = try ModelCluster.settled(zones)
        cluster.shardBytes = cluster.shardBytes.map { _ in shardBytes }
        for (added, each) in [(zones, 12), (zones + zones, 6)] {
            cluster.add(added)
            cluster.settle()
            #expect(Set(cluster.replicaCounts) == [each])
            #expect(Set(cluster.leaderCounts) == [each / 3])
            #expect(cluster.steps.count { $0.kind == .move } == 36)
        }
    }

    @Test(arguments: [false, true])
    func `a node receives one large group at a time, unless the driver ignores what is under way`(hasBug: Bool) throws {
        var cluster = try ModelCluster.settled("------")
        cluster.plantedBugs = hasBug ? [.ignoresWhatIsUnderWay] : []
        cluster.slowness = .max
        cluster.add("-")
        for _ in 0..<3 { cluster.cycle() }
        #expect((cluster.steps.count { $0.kind == .move } == 1) == !hasBug)
        #expect(hasBug || cluster.explanations.contains("node 7 is receiving other groups"))
    }

    @Test func `a shard that stays large is balanced by its size, after the rest`() throws {
        var cluster = try ModelCluster.settled("-----")
        cluster.settings.restAfterMoveNanoseconds = 3_600 * second
        cluster.add("-")
        cluster.settle()
        let resting = Set(cluster.steps.filter { $0.kind == .move }.map(\.group))
        cluster.shardBytes[0] = 15 * gibibyte
        cluster.settle()
        #expect(cluster.steps.isEmpty)
        cluster.cycle(after: 600 * second)
        cluster.settle()
        #expect(!cluster.steps.contains { $0.kind == .move && resting.contains($0.group) })
        cluster.settle(every: 3_600 * second)
        #expect(cluster.status.nodes.allSatisfy { (28...34).contains($0.bytes / gibibyte) })
    }

    @Test func `nodes that get zones later are sorted into them`() throws {
        var cluster = try ModelCluster.settled("------")
        for (node, zone) in zip(UInt64(1)..., "aabbcc") { cluster[node].zone = String(zone) }
        cluster.settle()
        #expect(Set(cluster.status.groups.map { cluster.zones(of: $0.nodes) }) == ["abc"])
        #expect(Set(cluster.replicaCounts) == [12])
        #expect(cluster.state.nodes[NodeID(6)]?.zone == "c")
    }

    @Test func `a leader that was chosen by hand stays`() throws {
        var cluster = try ModelCluster.settled("abc")
        for group in cluster.state.dataGroups { cluster.leaders[group] = NodeID(2) }
        cluster[1].handedGroups = cluster.state.dataGroups
        cluster.settle()
        #expect(cluster.leaderCounts == [0, 24, 0])
        cluster[1].handedGroups = []
        cluster.settle()
        #expect(cluster.leaderCounts == [8, 8, 8])
    }

    @Test func `a handover that fails is tried less and less often`() throws {
        var cluster = try ModelCluster("abc", shards: 2, perGroup: 1)
        cluster.followsHandovers = false
        for _ in 0..<100 { cluster.cycle() }
        // The driver retries the transfer with backoff delays of 2, 4, 8, 16, 32 and 64 seconds.
        #expect(cluster.steps.count { $0.kind == .lead } == 6)
    }
}
