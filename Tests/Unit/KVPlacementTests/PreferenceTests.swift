import KVAdminModel
import KVBase
import KVController
import KVPlacement
import KVService
import Testing

@Suite struct PreferenceTests {
    private func preferring(_ zones: Set<String>, of all: String) throws -> ModelCluster {
        var cluster = try ModelCluster.settled(all)
        try cluster.order(.zones(.prefer(zones)))
        cluster.settle()
        return cluster
    }

    @Test func `all leaders are spread over the preferred zones, and over all zones again afterwards`() throws {
        var cluster = try preferring(["b", "c"], of: "abc")
        #expect(cluster.leaderCounts == [0, 12, 12] && cluster.leaders[.controller] != NodeID(1))
        try cluster.order(.zones(.prefer([])))
        cluster.settle()
        #expect(cluster.leaderCounts == [8, 8, 8])
    }

    @Test func `each group keeps a voter in the preferred zone, and the other nodes share the rest`() throws {
        var cluster = try preferring(["e"], of: "abcde")
        cluster.settle(every: 3_600 * second)
        #expect(cluster.leaderCounts == [0, 0, 0, 0, 24] && cluster.replicaCounts == [12, 12, 12, 12, 24])
        #expect(cluster.leaders[.controller] == NodeID(5) && cluster.shardBytes.count == 48)
    }

    @Test func `group 0 gets a voter in the preferred zone`() throws {
        var cluster = try ModelCluster("abc", shards: 2)
        cluster.add("d")
        cluster.settle()
        try cluster.order(.zones(.prefer(["d"])))
        cluster.settle()
        #expect(cluster.status.controllers.count == 3 && cluster.leaders[.controller] == NodeID(4))
    }

    @Test func `leaders return only to a node that has been healthy for a while`() throws {
        var cluster = try preferring(["c"], of: "abc")
        for cycle in 0..<40 {
            cluster.down = cycle % 6 == 0 ? [NodeID(3)] : []
            cluster.cycle()
            #expect(cluster.leaderCounts[2] == 0)
        }
        cluster[3].hasSteppedAway = true
        for _ in 0..<20 { cluster.cycle() }
        #expect(cluster.leaderCounts[2] == 0)
        cluster[3].hasSteppedAway = false
        cluster.settle()
        #expect(cluster.leaderCounts == [0, 0, 24])
    }

    @Test func `a busy preferred node keeps its leaders`() throws {
        var cluster = try preferring(["c"], of: "abc")
        for shard in 0..<48 { cluster.shardLoads[ShardID(UInt32(shard))] = 1_000 }
        cluster.steps = []
        for _ in 0..<30 { cluster.cycle(after: 10 * second) }
        #expect(cluster.steps.isEmpty && cluster.status.isAtRest)
    }

    @Test func `a zone without nodes, or of the standby, cannot be preferred`() throws {
        var cluster = try ModelCluster.withStandby()
        #expect(cluster.refusal(of: .zones(.prefer(["x"]))).contains("the nodes are in zones a, b, c, s"))
        #expect(cluster.refusal(of: .zones(.prefer(["s"]))).contains("both preferred and a standby"))
    }
}
