import KVAdminModel
import KVBase
import KVController
import KVRequests
import KVService
import Testing

@testable import KVPlacement

extension ModelCluster {
    /// A cluster at rest, with 12 groups and a standby in zone s.
    static func withStandby(_ main: String = "abc", _ standby: String = "ss", seed: UInt64 = 1) throws -> ModelCluster {
        var cluster = try ModelCluster(main, shards: 24, perGroup: 2, seed: seed)
        cluster.settle()
        try cluster.order(.zones(.standby(["s"])))
        cluster.add(standby)
        cluster.settle()
        return cluster
    }

    /// The distinct layouts of the data groups, as in "abc+s" for three voters and a standby replica.
    var layouts: Set<String> {
        Set(
            status.groups.map { group in
                zones(of: group.nodes.filter { !group.standbyNodes.contains($0) }) + "+" + zones(of: group.standbyNodes)
            }
        )
    }

    var zoneList: ClusterZones { situation.zones(with: status) }

    /// The text of the refusal; empty if the change is accepted.
    mutating func refusal(of change: ParsedPlacementChange) -> String {
        do { try order(change) } catch { return error.message }
        return ""
    }

    mutating func switchSites(to zones: String, acceptsFewer: Bool = false) throws {
        try order(.zones(.switchSites(to: Set(zones.map(String.init)), acceptsFewerReplicas: acceptsFewer)))
    }
}

@Suite struct StandbyTests {
    @Test func `each group gets one standby replica, and the standby's nodes share them`() throws {
        var cluster = try ModelCluster.withStandby()
        #expect(cluster.layouts == ["abc+s"] && cluster.replicaCounts == [12, 12, 12, 6, 6])
        #expect(cluster.status.controllers == ["1", "2", "3"] && cluster.sentBytes == 24 * gibibyte)
        let zone = try #require(cluster.zoneList.zones.last)
        #expect([zone.voters, zone.leaders, zone.standbyReplicas] == [0, 0, 14] && cluster.zoneList.remaining.isEmpty)
        cluster.add("s")
        cluster.settle()
        #expect(cluster.replicaCounts.suffix(3) == [4, 4, 4] && cluster.sentBytes == 8 * gibibyte)
    }

    @Test func `voters of a zone that becomes a standby stay as its standby replicas`() throws {
        var cluster = try ModelCluster.settled("abcss")
        let held = cluster.status.groups.count { cluster.zones(of: $0.nodes).contains("s") }
        try cluster.order(.zones(.standby(["s"])))
        cluster.settle()
        #expect(cluster.layouts == ["abc+s"] && cluster.status.controllers == ["1", "2", "3"])
        #expect(cluster.steps.count { $0.kind == .vote && $0.group != .controller } == held)
    }

    @Test func `dividing keeps the standby replicas together, and spreads them afterwards`() throws {
        var cluster = try ModelCluster("abc", shards: 16)
        try cluster.order(.zones(.standby(["s"])))
        cluster.add("ss")
        cluster.settle()
        cluster.add("abc")
        for _ in 0..<60 {
            cluster.cycle()
            for (shard, move) in cluster.state.moves {
                let nodes = [cluster.group(of: shard), move.target].map(cluster.state.nodes(of:))
                #expect(nodes[0] == nodes[1])
            }
        }
        cluster.settle()
        #expect(cluster.layouts == ["abc+s"] && Set(cluster.status.nodes.map(\.bytes)) == [8 * gibibyte])
    }

    @Test func `a dead node's standby replicas are rebuilt after the delay, or when it is removed`() throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        cluster.down = [NodeID(4)]
        for _ in 0..<9 { cluster.cycle(after: 60 * second) }
        #expect(cluster.replicaCounts.suffix(3) == [4, 4, 4])
        cluster.settle(every: 60 * second)
        #expect(cluster.replicaCounts.suffix(3) == [0, 6, 6])
        cluster.down.insert(NodeID(5))
        cluster.apply(.nodeRemoved(NodeID(5)))
        cluster.settle(cycles: 100)
        #expect(cluster.replicaCounts.suffix(2) == [0, 12])
    }

    @Test func `new groups keep matching a model for which the standby has no room`() throws {
        var cluster = try ModelCluster("abc", shards: 16)
        try cluster.order(.zones(.standby(["s"])))
        cluster.add("s")
        cluster[4].capacityBytes = 10 * gibibyte
        cluster.add("abc")
        for _ in 0..<60 {
            cluster.cycle()
            for step in cluster.last.steps where step.goal == .standby {
                #expect(cluster.state.shardMap?.shards(of: step.group).isEmpty == false)
            }
        }
        #expect(cluster.state.dataGroups.count > 1)
    }

    @Test func `moved groups get their cooldown while the standby has unfinished work`() throws {
        var cluster = try ModelCluster.withStandby()
        cluster.down = [NodeID(4)]
        cluster.add("a")
        for _ in 0..<100 { cluster.cycle() }
        #expect(!cluster.status.isAtRest && cluster.replicaCounts == [6, 12, 12, 6, 6, 6])
        #expect(cluster.driver.memory.restingSince.count == 6)
    }

    @Test func `while the whole standby is away, its replicas stay and the main site keeps changing`() throws {
        var cluster = try ModelCluster.withStandby()
        cluster.down = [NodeID(4), NodeID(5)]
        cluster.add("a")
        cluster.settle(every: 600 * second)
        #expect(cluster.replicaCounts == [6, 12, 12, 6, 6, 6])
        #expect(cluster.explanations.contains("no node of the standby answers"))
        (cluster.down, cluster.steps) = ([NodeID(5)], [])
        for _ in 0..<5 { cluster.cycle(after: 60 * second) }
        #expect(cluster.steps.isEmpty)
    }

    @Test func `a drained node keeps each standby replica until another has caught up`() throws {
        var cluster = try ModelCluster.withStandby()
        try cluster.order(.drain(NodeID(4)))
        for _ in 0..<80 {
            cluster.cycle()
            #expect(cluster.zoneList.remaining.isEmpty)
        }
        #expect(cluster.replicaCounts.suffix(2) == [0, 12])
        #expect(cluster.refusal(of: .drain(NodeID(5))).contains("no other node of the standby"))
    }

    @Test func `a learner in the standby holds every group, so no other replica is needed`() throws {
        var cluster = try ModelCluster.withStandby("abc", "s")
        cluster.add("s", isVoter: false)
        cluster.settle()
        #expect(cluster.replicaCounts.suffix(2) == [0, 12])
        cluster.apply(.nodePromoted(NodeID(5)))
        cluster.settle()
        #expect(cluster.layouts == ["abc+s"] && cluster.replicaCounts.suffix(2) == [6, 6])
    }

    @Test(arguments: UInt64(1)...4)
    func `a switch keeps three voters, reuses two replicas of each group, and is not repeated`(seed: UInt64) throws {
        var cluster = try ModelCluster.withStandby("abc", "sss", seed: seed)
        try cluster.order(.zones(.prefer(["a"])))
        try cluster.switchSites(to: "s")
        cluster.steps = []
        for cycle in 0..<120 {
            if cycle == 5 { cluster.restartDriver() }
            cluster.cycle()
            #expect(cluster.state.groups.keys.allSatisfy { cluster.state.voterNodes(of: $0).count >= 3 })
        }
        #expect(Set(cluster.layouts.map { $0.prefix(4) }) == ["sss+"] && cluster.status.controllers == ["4", "5", "6"])
        #expect(cluster.replicaCounts == [4, 4, 4, 12, 12, 12] && cluster.leaderCounts == [0, 0, 0, 4, 4, 4])
        #expect(cluster.sentBytes == 2 * 24 * gibibyte)
        #expect(cluster.status.isAtRest && cluster.last.problems.isEmpty && cluster.zoneList.remaining.isEmpty)
        try cluster.switchSites(to: "s")
        #expect(cluster.state.zoneRoles == ZoneRoles(standby: ["a", "b", "c"]))
    }

    @Test(arguments: [1, 3, 6, 12]) func `a switch can be reversed half way`(cycles: Int) throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        try cluster.switchSites(to: "s")
        for _ in 0..<cycles { cluster.cycle() }
        try cluster.switchSites(to: "abc")
        cluster.settle()
        #expect(cluster.layouts == ["abc+s"] && cluster.status.controllers == ["1", "2", "3"])
    }

    @Test func `a switch is refused if the new site is too small, unreachable or behind`() throws {
        var cluster = try ModelCluster.withStandby()
        func order(_ zone: String, acceptsFewer: Bool = true) -> ParsedPlacementChange {
            .zones(.switchSites(to: [zone], acceptsFewerReplicas: acceptsFewer))
        }
        #expect(cluster.refusal(of: order("s", acceptsFewer: false)).contains("--accept-fewer-replicas"))
        #expect(cluster.refusal(of: order("x")).contains("no node is in zone x"))
        #expect(cluster.refusal(of: order("a")).contains("the standby has zone s"))
        cluster.down = [NodeID(5)]
        #expect(cluster.refusal(of: order("s")).contains("no answer from node 5"))
        cluster.down = []
        let holder = try #require(cluster.state.standbyReplicas(of: GroupID(1)).first?.placement.node)
        cluster.apply(.standbyDropped(GroupID(1), from: holder))
        #expect(cluster.refusal(of: order("s")).contains("far behind in group 1"))
        cluster.settle()
        try cluster.order(order("s"))
        cluster.settle()
        #expect(cluster.layouts == ["ss+a", "ss+b", "ss+c"] && cluster.status.controllers == ["4", "5"])
    }

    @Test func `a switch waits until a drained standby node has passed its replicas on`() throws {
        var cluster = try ModelCluster.withStandby("abc", "ssss")
        let change = ParsedPlacementChange.zones(.switchSites(to: ["s"], acceptsFewerReplicas: false))
        try cluster.order(.drain(NodeID(4)))
        #expect(cluster.refusal(of: change).contains("being drained or removed"))
        cluster.settle()
        #expect(cluster.refusal(of: change).isEmpty)
    }

    @Test func `a reversal is refused if the old site has a group only on a drained node`() throws {
        var cluster = try ModelCluster.withStandby("abcd", "sss")
        try cluster.switchSites(to: "s")
        var moved: GroupID? {
            cluster.state.dataGroups.first { group in
                cluster.state.nodes(of: group).count(where: cluster.state.isStandby) == 1
                    && !cluster.state.standbyReplicas(of: group).isEmpty
            }
        }
        for _ in 0..<200 where moved == nil { cluster.cycle() }
        try #require(cluster.state.hasVotersInStandby)
        let holder = try #require(moved.flatMap { cluster.state.standbyReplicas(of: $0).first }?.placement.node)
        cluster.apply(.drainSet(holder, true))
        let change = ZoneChange.switchSites(to: ["a", "b", "c", "d"], acceptsFewerReplicas: false)
        #expect(cluster.refusal(of: .zones(change)).contains("being drained or removed"))
    }

    @Test func `a node is not drained or removed while a switch depends on its replicas`() throws {
        var cluster = try ModelCluster.withStandby("abc", "ssss")
        try cluster.switchSites(to: "s")
        #expect(cluster.refusal(of: .drain(NodeID(4))).contains("only replica"))
        #expect(cluster.situation.refusalOfEmptying(NodeID(4), isRemoval: true)?.contains("only replica") == true)
        cluster.settle()
        #expect(cluster.refusal(of: .drain(NodeID(4))).isEmpty)
    }

    @Test func `only the reversal of a switch may skip the check of the standby's shards`() throws {
        var cluster = try ModelCluster.withStandby("abcd", "sss")
        func refusal(_ zones: Set<String>) -> String? {
            var situation = cluster.situation
            situation.standbyShortfall = "it is being rebuilt"
            do { _ = try situation.commands(for: .switchSites(to: zones, acceptsFewerReplicas: false)) } catch {
                return error.message
            }
            return nil
        }
        try cluster.order(.zones(.standby(["d"])))
        #expect(refusal(["s"])?.contains("may lack a shard") == true)
        try cluster.switchSites(to: "s")
        #expect(refusal(["a", "b", "c", "d"]) == nil)
    }

    @Test func `a reversal keeps a group's data in the standby until a new replica there is complete`() throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        let group = GroupID(1)
        let holder = try #require(cluster.state.standbyReplicas(of: group).first?.placement.node)
        try cluster.switchSites(to: "s")
        for _ in 0..<50 where cluster.state.replica(of: group, on: holder)?.placement.isVoter != true {
            cluster.cycle()
        }
        try cluster.switchSites(to: "abc")
        let other = try #require(cluster.state.standbyNodes.first { cluster.state.replica(of: group, on: $0) == nil })
        cluster.apply(.standbyAdded(group, on: other))
        cluster.down = [other]
        for _ in 0..<15 { cluster.cycle() }
        #expect(cluster.state.replica(of: group, on: holder)?.placement.isLeaving == false)
        cluster.down = []
        cluster.settle()
        #expect(cluster.layouts == ["abc+s"])
    }

    @Test func `groups are divided only after a switch`() throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        try cluster.switchSites(to: "s")
        let count = cluster.state.dataGroups.count
        cluster.settings.shardsPerGroup = 1
        for _ in 0..<200 where cluster.state.hasVotersInStandby {
            cluster.cycle()
            #expect(!cluster.state.hasVotersInStandby || cluster.state.dataGroups.count == count)
        }
        cluster.settle()
        #expect(cluster.state.dataGroups.count > count && cluster.layouts.allSatisfy { $0.hasPrefix("sss+") })
    }

    @Test func `a switch is refused if the new site has room for only one copy`() throws {
        var cluster = try ModelCluster.withStandby("abc", "sss")
        func refusal() throws -> String? {
            let commands = try cluster.situation.commands(
                for: .zones(.switchSites(to: ["s"], acceptsFewerReplicas: false))
            )
            return cluster.driver.refusalOfSwitch(in: cluster.situation, by: commands)
        }
        #expect(try refusal() == nil)
        for node: UInt64 in 4...6 { cluster[node].capacityBytes = 16 * gibibyte }
        cluster.settle()
        #expect(try refusal()?.contains("voters in both sites") == true)
    }

    @Test func `without the role, standby replicas become voters where needed, and otherwise go`() throws {
        var cluster = try ModelCluster.withStandby("ab", "s")
        try cluster.order(.zones(.cancelStandby(["s"])))
        cluster.settle()
        #expect(cluster.layouts == ["abs+"] && cluster.sentBytes == 0 && cluster.status.controllers.count == 3)
        cluster = try ModelCluster.withStandby()
        try cluster.order(.zones(.cancelStandby(["s"])))
        cluster.settle()
        #expect(cluster.status.groups.allSatisfy { $0.nodes.count == 3 } && cluster.status.controllers.count == 5)
    }

    @Test(arguments: [false, true]) func `a recovered group gets its standby replica back`(fromStandby: Bool) throws {
        var cluster = try ModelCluster.withStandby()
        let replicas = try #require(cluster.state.groups[GroupID(1)])
        let survivor = try #require(replicas.filter { $1.isVoter != fromStandby }.keys.min())
        cluster.apply(.groupRecovered(GroupID(1), survivor: survivor))
        cluster.settle()
        #expect(cluster.layouts == ["abc+s"])
    }

    @Test func `a node that restarts in the standby's zone keeps its voters if they have no other place`() throws {
        var cluster = try ModelCluster.withStandby()
        cluster[3].zone = "s"
        cluster.settle()
        #expect(cluster.steps.isEmpty && cluster.explanations.contains("node 3 restarted in zone s, and still counts"))
        cluster.add("c")
        cluster.settle()
        #expect(cluster.layouts == ["abc+s"] && !cluster.state.hasVote(NodeID(3)))
    }

    @Test func `a standby turns placement on only if no replica is lost by that`() throws {
        var cluster = try ModelCluster("abc", replicas: nil)
        try cluster.order(.zones(.standby(["s"])))
        #expect(cluster.state.placement?.replicas == 3)
        for (zones, layout) in [("abcss", "abc+s"), ("abcdes", "abcde+s")] {
            cluster = try ModelCluster(zones, shards: 2, replicas: nil)
            try cluster.order(.zones(.standby(["s"])))
            cluster.settle()
            #expect(cluster.layouts == [layout] && cluster.sentBytes == 0)
        }
        cluster = try ModelCluster("abcabc", replicas: nil)
        #expect(cluster.refusal(of: .zones(.standby(["s"]))).contains("kvctl placement on"))
    }

    @Test(arguments: UInt64(1)...40)
    func `after random events the roles hold, and the driver stays at rest`(seed: UInt64) throws {
        var dice = Dice(seed: seed)
        var cluster = try ModelCluster("abc", shards: 16, perGroup: seed % 2 == 0 ? 4 : 0, seed: seed)
        (cluster.settings.repairAfterNanoseconds, cluster.settings.splitBytes) = (3 * second, 0)
        try cluster.order(.zones(.standby(["s"])))
        cluster.add("sss")
        for _ in 0..<60 {
            let node = try #require(cluster.state.nodes.keys.sorted().randomElement(using: &dice))
            let zone = ["a", "b", "c", "s"][Int(dice.next() % 4)]
            switch dice.next() % 24 {
            case 0: cluster.add(zone)
            case 1, 2: cluster.down = [node]
            case 3, 4: cluster.down = []
            case 5: cluster.restartDriver()
            case 6: try? cluster.order(.drain(node))
            case 7 where cluster.state.voters.count > 3 || cluster.state.isStandby(node):
                cluster.apply(.nodeRemoved(node))
            case 8, 9: try? cluster.switchSites(to: "s")
            case 10: try? cluster.switchSites(to: "abc")
            case 11: try? cluster.order(.zones(dice.next() % 3 == 0 ? .cancelStandby([zone]) : .standby([zone])))
            case 12: try? cluster.order(.zones(.prefer([zone])))
            default: break
            }
            cluster.cycle()
        }
        cluster.down = []
        for node in cluster.state.nodes.keys.sorted() { try? cluster.order(.cancelDrain(node)) }
        for _ in 0..<3 { cluster.settle(every: 600 * second) }
        let (state, status) = (cluster.state, cluster.status)
        #expect(status.waiting.isEmpty && !state.standbyNodes.contains(where: state.hasVote))
        let hasPreferred = state.voters.contains(where: state.isPreferred)
        #expect(cluster.zoneList.remaining.allSatisfy { !hasPreferred && $0.goal == "leaders" })
        for group in status.groups {
            #expect(group.standbyNodes.count == min(1, state.standbyNodes.count))
            #expect(group.nodes.count - group.standbyNodes.count == min(3, state.voters.count))
        }
        cluster.restartDriver()
        for _ in 0..<2 {
            cluster.cycle(after: 600 * second)
            #expect(cluster.status.isAtRest)
        }
    }
}
