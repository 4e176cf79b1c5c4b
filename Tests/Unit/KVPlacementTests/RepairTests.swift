import KVBase
import KVController
import KVPlacement
import KVRequests
import Testing

@Suite struct RepairTests {
    @Test func `a dead node is repaired after the delay, in its zone, and filled again when it returns`() throws {
        var cluster = try ModelCluster.settled("abcabc")
        cluster.down = [NodeID(1)]
        cluster.cycle()
        cluster.cycle(after: 599 * second)
        #expect(cluster.sentBytes == 0 && !cluster.status.isAtRest)
        #expect(cluster.explanations.contains("node 1 has been unreachable for 9 min; the repair begins after 10 min"))
        #expect(cluster.last.underReplicatedCount == 12)
        cluster.settle()
        #expect(cluster.replicaCounts == [0, 12, 12, 24, 12, 12])
        #expect(cluster.status.controllers == ["2", "3", "4", "5", "6"])
        #expect(cluster.last.problems.isEmpty)
        cluster.down = []
        cluster.settle()
        #expect(Set(cluster.replicaCounts) == [12])
    }

    @Test func `a lost zone is repaired in the other zones, with an alarm`() throws {
        var cluster = try ModelCluster.settled("abcabc")
        cluster.down = [NodeID(3), NodeID(6)]
        cluster.settle(every: 300 * second)
        #expect(cluster.replicaCounts == [18, 18, 0, 18, 18, 0])
        #expect(Array(cluster.last.problems.keys) == [.oneZone])
    }

    @Test func `a move whose target dies is cancelled`() throws {
        var cluster = try ModelCluster.settled("------")
        cluster.add("-")
        cluster.cycle()
        cluster.down = [NodeID(7)]
        for _ in 0..<12 { cluster.cycle(after: 10 * second) }
        #expect(cluster.steps.map(\.kind).filter { $0 != .lead } == [.move, .cancel])
        #expect(cluster.replicaCounts == [12, 12, 12, 12, 12, 12, 0])
    }

    @Test func `a repair whose target dies goes to another node`() throws {
        var cluster = try ModelCluster("-----", shards: 1)
        cluster.settle()
        cluster.down = [NodeID(1)]
        for _ in 0..<2 { cluster.cycle(after: 600 * second) }
        #expect(cluster.last.steps.map(\.target) == [NodeID(4)])
        cluster.down.insert(NodeID(4))
        cluster.settle(every: 10 * second)
        #expect(cluster.status.groups[0].nodes == ["2", "3", "5"])
    }

    @Test func `a node whose replicas have stopped is emptied and gets no new ones`() throws {
        var cluster = try ModelCluster.settled("----")
        cluster[4].stoppedGroups =
            [.controller] + cluster.status.groups.filter { $0.nodes.contains("4") }.map { GroupID(reported: $0.id) }
        cluster.settle(every: 300 * second)
        #expect(cluster.replicaCounts == [24, 24, 24, 0])
    }

    @Test func `a group without a majority is left alone and named in an alarm`() throws {
        var cluster = try ModelCluster("-----", shards: 1)
        cluster.settle()
        cluster.down = [NodeID(1), NodeID(2)]
        for _ in 0..<2 { cluster.settle(every: 3_600 * second) }
        #expect(cluster.steps.isEmpty)
        #expect(cluster.last.problems[.noMajority]?.contains("slot range 0-16383") == true)
        #expect(cluster.last.problems[.stuck]?.contains("kvctl group recover 1") == true)
    }

    @Test func `replicas that are being dropped do not hide the loss of the others`() throws {
        var cluster = try ModelCluster("-----", shards: 1)
        cluster.slowness = .max
        cluster.cycle()
        cluster.down = [NodeID(1), NodeID(2)]
        for _ in 0..<2 { cluster.cycle(after: 10 * second) }
        #expect(cluster.last.problems[.underReplicated] != nil)
    }

    @Test func `a removed node is emptied and then leaves`() throws {
        var cluster = try ModelCluster.settled("----")
        cluster.apply(.nodeRemoved(NodeID(1)))
        cluster.settle()
        #expect(cluster.replicaCounts == [24, 24, 24])
        #expect(cluster.status.controllers == ["2", "3", "4"])
        #expect(cluster.situation.refusalOfEmptying(NodeID(2), isRemoval: true) == nil)
    }

    @Test func `a learner holds every group until it is promoted`() throws {
        var cluster = try ModelCluster.settled("---")
        cluster.add("-", isVoter: false)
        cluster.settle()
        #expect(cluster.steps.isEmpty && Set(cluster.replicaCounts) == [24])
        cluster.apply(.nodePromoted(NodeID(4)))
        cluster.settle()
        #expect(cluster.sentBytes == 0 && Set(cluster.replicaCounts) == [18])
    }

    @Test func `a full node gives groups away and does not get them back`() throws {
        var cluster = try ModelCluster.settled("abcabc")
        cluster[1].capacityBytes = 20 * gibibyte
        for _ in 0..<2 { cluster.settle(every: 600 * second) }
        #expect(cluster.replicaCounts == [8, 12, 12, 16, 12, 12])
        #expect(cluster.explanations.contains("disks win over bytes"))
    }

    @Test func `a full zone raises an alarm instead of crowding another zone`() throws {
        var cluster = try ModelCluster.settled("abcabc")
        for node: UInt64 in [1, 4] { cluster[node].capacityBytes = 25 * gibibyte }
        cluster.settle()
        #expect(cluster.steps.isEmpty)
        #expect(cluster.last.problems[.clusterFull]?.contains("Zones win over disks") == true)
    }
}
