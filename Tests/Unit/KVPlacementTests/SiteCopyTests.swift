import KVAdminModel
import KVBase
import KVController
import KVRequests
import KVService
import Testing

@testable import KVPlacement

/// Either site may be lost during a switch, so each keeps a complete replica of every group.
@Suite struct SiteCopyTests {
    private let group = GroupID(1)

    /// Begins a switch, and returns the new site's node as soon as its replica of `group` votes.
    private func promoteStandby(of cluster: inout ModelCluster) throws -> NodeID {
        let holder = try #require(cluster.state.standbyReplicas(of: group).first?.placement.node)
        try cluster.switchSites(to: "s")
        func votes() -> Bool { cluster.state.replica(of: group, on: holder)?.placement.isVoter == true }
        for _ in 0..<50 where !votes() { cluster.cycle() }
        cluster.apply(.placementPaused(true))
        for _ in 0..<20 { cluster.cycle() }
        cluster.apply(.placementPaused(false))
        return holder
    }

    @Test(arguments: [600, 2] as [UInt64])
    func `a reversal keeps the replicas of a site that does not answer`(repairSeconds: UInt64) throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        cluster.settings.repairAfterNanoseconds = repairSeconds * second
        let holder = try promoteStandby(of: &cluster)
        try cluster.switchSites(to: "abc")
        cluster.down = Set(cluster.state.standbyNodes)
        for _ in 0..<60 { cluster.cycle() }
        let placement = try #require(cluster.state.replica(of: group, on: holder)?.placement)
        #expect(!placement.mayVote && cluster.state.voterNodes(of: group).count == 3)
        cluster.down = []
        cluster.settle()
        #expect(cluster.layouts == ["abc+s"])
    }

    @Test(arguments: [0, 1, 50])
    func `the new site keeps its replicas while it does not answer`(cyclesBeforeOutage: Int) throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        cluster.settings.repairAfterNanoseconds = 2 * second
        if cyclesBeforeOutage > 1 {
            _ = try promoteStandby(of: &cluster)
        } else {
            try cluster.switchSites(to: "s")
            for _ in 0..<cyclesBeforeOutage { cluster.cycle() }
        }
        cluster.down = Set(cluster.state.voters)
        for _ in 0..<60 { cluster.cycle() }
        #expect(cluster.groupsLackingCopy(in: "s").isEmpty)
        cluster.down = []
        cluster.settle()
        #expect(!cluster.state.hasVotersInStandby)
    }

    @Test func `a promotion waits for its node until the operator removes that node`() throws {
        var cluster = try ModelCluster.withStandby("abc", "ssss")
        cluster.settings.repairAfterNanoseconds = 2 * second
        let holder = try #require(cluster.state.standbyReplicas(of: group).first?.placement.node)
        try cluster.switchSites(to: "s")
        cluster.apply(.replicaVoteChanged(group, on: holder, isVoter: true))
        cluster.down = [holder]
        for _ in 0..<60 { cluster.cycle() }
        #expect(cluster.state.replica(of: group, on: holder)?.placement.isLeaving == false)
        #expect(cluster.status.waiting.contains { $0.isBlocked && $0.text.contains("member remove \(holder)") })
        cluster.apply(.nodeRemoved(holder))
        cluster.settle()
        #expect(!cluster.state.hasVotersInStandby)
    }

    @Test func `a reversal's only replica in the standby is not removed while it may vote`() throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        let holder = try promoteStandby(of: &cluster)
        try cluster.switchSites(to: "abc")
        #expect(cluster.situation.refusalOfEmptying(holder, isRemoval: true)?.contains("standby's only") == true)
        cluster.settle()
        #expect(cluster.situation.refusalOfEmptying(holder, isRemoval: true) == nil)
    }

    private func clusterWithTwoStandbyZones() throws -> ModelCluster {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        try cluster.order(.zones(.standby(["t"])))
        cluster.add("t")
        cluster.settle()
        return cluster
    }

    @Test func `a zone leaves the standby only after the rest has its replicas`() throws {
        var cluster = try clusterWithTwoStandbyZones()
        let cancel = ParsedPlacementChange.zones(.cancelStandby(["t"]))
        #expect(cluster.refusal(of: cancel).contains("lacks the replicas of node 7"))
        try cluster.order(.drain(NodeID(7)))
        #expect(cluster.refusal(of: cancel).contains("lacks the replicas of node 7"))
        cluster.settle()
        var behind = cluster.situation
        behind.neededStandbyNodes = [NodeID(7): "node 7 keeps a tablet"]
        let error = #expect(throws: ServiceError.self) { try behind.commands(for: ZoneChange.cancelStandby(["t"])) }
        #expect(error?.message.contains("node 7 keeps a tablet") == true)
        try cluster.order(cancel)
        #expect(cluster.groupsLackingCopy(in: "s").isEmpty)
    }

    @Test(arguments: ["s", "ss"])
    func `a standby node that restarts with a mistyped zone stays in the standby`(standby: String) throws {
        var cluster = try ModelCluster.withStandby("abc", standby)
        cluster[4].zone = "z"
        cluster.settle()
        #expect(cluster.state.isStandby(NodeID(4)) && cluster.steps.isEmpty)
        #expect(cluster.explanations.contains("node 4 restarted in zone z, and still counts for zone s"))
    }

    @Test func `a node that is being removed keeps its replicas through an outage of the link`() throws {
        var cluster = try ModelCluster.withStandby()
        cluster.apply(.nodeRemoved(NodeID(4)))
        (cluster.down, cluster.steps) = ([NodeID(4), NodeID(5)], [])
        for _ in 0..<10 { cluster.cycle(after: 10 * second) }
        cluster.down = [NodeID(4)]
        cluster.cycle()
        #expect(cluster.groupsLackingCopy(in: "s").isEmpty && !cluster.steps.contains { $0.kind == .drop })
        cluster.settle(cycles: 100)
        #expect(cluster.state.nodes[NodeID(4)] == nil)
    }

    @Test func `a switch to a part of the standby names the zone that is left out`() throws {
        let change = ZoneChange.switchSites(to: ["s"], acceptsFewerReplicas: false)
        var cluster = try clusterWithTwoStandbyZones()
        #expect(cluster.refusal(of: .zones(change)).contains("standby replicas in zone t"))
        try cluster.order(.drain(NodeID(7)))
        cluster.settle()
        try cluster.order(.zones(change))
    }

    @Test func `a full disk does not cost the new site its only voter`() throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        let holder = try promoteStandby(of: &cluster)
        cluster[holder.rawValue].capacityBytes = gibibyte
        cluster.down = [NodeID(1)]
        for _ in 0..<40 {
            cluster.cycle()
            try #require(cluster.groupsLackingCopy(in: "s").isEmpty)
        }
    }

    @Test func `the new site's only node is not replaced during a switch`() throws {
        var cluster = try ModelCluster.withStandby("abc", "s")
        try cluster.switchSites(to: "s", acceptsFewer: true)
        #expect(cluster.situation.refusalOfEmptying(NodeID(4), isRemoval: true)?.contains("only replica") == true)
    }

    @Test func `a restarting node is not drained while a switch depends on its replicas`() throws {
        var cluster = try ModelCluster.withStandby("abc", "ssss")
        try cluster.switchSites(to: "s")
        cluster.down = [NodeID(4)]
        #expect(cluster.refusal(of: .drain(NodeID(4))).contains("only replica"))
        #expect(cluster.situation.refusalOfEmptying(NodeID(4), isRemoval: true) == nil)
    }

    @Test(arguments: UInt64(1)...100)
    func `both sites keep every group through random switches, outages and drains`(seed: UInt64) throws {
        var (cluster, dice) = (try ModelCluster.withStandby("abca", "ssss", seed: seed), Dice(seed: seed))
        if seed.isMultiple(of: 2) { cluster.settings.repairAfterNanoseconds = 2 * second }
        for _ in 0..<80 {
            let node = NodeID(dice.next() % 8 + 1)
            switch dice.next() % 16 {
            case 0, 1: try? cluster.switchSites(to: cluster.state.zoneRoles.standby == ["s"] ? "s" : "abc")
            case 2: cluster.down = [node]
            case 3: cluster.down = Set(cluster.state.standbyNodes)
            case 4, 5, 6: cluster.down = []
            case 7: try? cluster.order(.drain(node))
            case 8: cluster.restartDriver()
            case 9 where cluster.state.hasVotersInStandby: cluster.down = Set(cluster.state.voters)
            case 10, 11: cluster.down.remove(node)
            default: break
            }
            cluster.cycle()
            for site in ["abc", "s"] { try #require(cluster.groupsLackingCopy(in: site).isEmpty, "\(site)") }
        }
        cluster.down = []
        for node in cluster.state.nodes.keys.sorted() { try cluster.order(.cancelDrain(node)) }
        cluster.settle()
        #expect(!cluster.state.hasVotersInStandby && cluster.status.groups.allSatisfy { $0.standbyNodes.count == 1 })
    }
}

extension ModelCluster {
    /// The data groups that have no replica in the zones, or only replicas that are still being copied.
    fileprivate func groupsLackingCopy(in zones: String) -> [GroupID] {
        state.dataGroups.filter { group in
            !(state.groups[group] ?? [:]).contains { id, placement in
                filledReplicas[group]?.contains(id) == true && zones.contains(self[placement.node.rawValue].zone)
            }
        }
    }
}
