import KVAdminModel
import KVBase
import KVNodeCore
import KVRaft
import KVRequests
import KVShard
import Testing

@testable import KVController
@testable import KVOperations

/// Three nodes in the zones a, b and c, with two groups; group 1 owns both shards.
private struct Scene {
    static let cluster = ClusterID(high: 7, low: 9)

    var state = ControllerState()
    var surveys: [NodeSurvey] = []
    var standby: SettledStandby?
    var mayReturn: Set<NodeID> = []
    var recentlyLost: Set<NodeID> = []

    init(survivors: [UInt64] = [1]) throws {
        let nodes = (1...3).map { NodeID($0) }
        let everywhere = Dictionary(uniqueKeysWithValues: nodes.map { (ReplicaID($0.rawValue), $0) })
        var plan = ControllerCommand.Plan(
            cluster: Self.cluster,
            featureLevel: UInt32(FeatureLevel.splits),
            nodes: Dictionary(uniqueKeysWithValues: nodes.map { ($0, [:]) }),
            groups: [.controller: everywhere, GroupID(1): everywhere],
            shardMap: try ShardMap(shardCount: 2, group: GroupID(1))
        )
        plan.placedReplicas = 3
        try apply(.initialize(plan))
        for (node, zone) in zip(nodes, ["a", "b", "c"]) {
            try apply(.nodeAnnounced(node, Incarnation(node.rawValue), addresses: [:]), .zoneSet(node, zone))
        }
        try apply(.colocatedGroupAdded(GroupID(2), like: GroupID(1), isManual: false))
        surveys = try survivors.map { try survey(of: NodeID($0)) }
    }

    /// Node 1 survives with standby replicas, which have applied their whole logs.
    static func ofStandby() throws -> Scene {
        var scene = try Scene()
        var standby = SettledStandby(point: .init(milliseconds: 800, clockNode: NodeID(1)), isFinal: true)
        for (group, replica) in scene.surveys[0].replicas.ordered(by: { $0.key < $1.key }) {
            scene.surveys[0].replicas[group]?.standbyIndex = 50
            let id = replica.summary.replica
            standby.groups.append(
                .init(group: group, node: NodeID(1), id: id, appliedIndex: 50, commitIndex: 50, appliedTime: 5_000)
            )
        }
        scene.standby = standby
        return scene
    }

    private func survey(of node: NodeID) throws -> NodeSurvey {
        var survey = NodeSurvey(
            node: node,
            incarnation: Incarnation(node.rawValue),
            record: .init(cluster: Self.cluster)
        )
        for (group, placements) in state.groups {
            let summary = SurvivingReplica(
                replica: try #require(state.replica(of: group, on: node)).id,
                condition: .usable,
                lastTerm: 2,
                lastIndex: 50,
                lastMilliseconds: 5_000,
                configuration: Configuration(voters: placements.keys.sorted())
            )
            survey.replicas[group] = ReplicaSurvey(summary: summary, term: 2, heldIndex: 40, commitIndex: 40)
        }
        survey.replicas[GroupID(1)]?.tablets = [ShardID(0): .init(epoch: Epoch(1)), ShardID(1): .init(epoch: Epoch(1))]
        return survey
    }

    mutating func apply(_ commands: ControllerCommand...) throws {
        for command in commands {
            let outcome = state.apply(command)
            try #require(outcome == .applied, "\(command)")
        }
    }

    /// Records in group 0 that shard 1 has moved to group 2.
    mutating func recordMove() throws {
        try apply(
            .movesPlanned([.init(ShardID(1), to: GroupID(2))]),
            .shardMoved(ShardID(1), Epoch(2), revision: 5, chainedHash: 6)
        )
    }

    /// Puts an unapplied order about shard 1 at `index` into the first survivor's log.
    mutating func log(_ order: ShardOrder, in group: UInt32, at index: LogIndex) throws {
        var entry = EntryBuilder()
        entry.append(order, shard: ShardID(1), epoch: Epoch(2))
        let logged = ReplicaSurvey.Order(entry.take(), after: LogEnd(term: 2, index: index - 1, milliseconds: 4_000))
        surveys[0].replicas[GroupID(group)]?.orders.append(try #require(logged))
    }

    var report: ClusterRecovery { verdict.report }

    private var verdict: RecoveryPlanner.Verdict {
        RecoveryPlanner(
            cluster: Self.cluster,
            state: state,
            survivors: Survivors(surveys),
            mayReturn: mayReturn,
            recentlyLost: recentlyLost,
            standby: standby
        ).verdict
    }

    /// The plan, and the state that its encoded commands lead to.
    func outcome() throws -> (plan: RecoveryPlan, state: ControllerState) {
        guard case .rebuild(let rebuild) = verdict.action else { throw ServiceError(.conflict, report.detail) }
        let plan = rebuild.plan(for: ClusterID(high: 1, low: 1), ballot: 3)
        var next = self
        for command in plan.commands { try next.apply(try command.withUnsafeBytes { try ControllerCommand($0) }) }
        return (plan, next.state)
    }
}

extension ShardOrder {
    fileprivate static var adoption: ShardOrder { .adopt(from: GroupID(1), revision: 5, chainedHash: 6) }
}

@Suite struct `planning the recovery of a cluster` {
    private let node = NodeID(1)
    private let shard = ShardID(1)

    @Test func `the lost members are removed, and the survivor is the only voter`() throws {
        let scene = try Scene()
        #expect(scene.report.lostZones == ["b", "c"] && scene.report.withoutMajority == ["0", "1", "2"])
        #expect(scene.report.warnings.contains { $0.contains("transaction") })
        let (plan, state) = try scene.outcome()
        #expect(state.nodes.keys.sorted() == [node] && state.isRemoved(NodeID(2), Incarnation(2)))
        #expect(state.groups.keys.allSatisfy { state.voterNodes(of: $0) == [node] })
        #expect(state.featureLevel == 14 && plan.term == 1_000_000_000 && plan.lastCommandIndex == 52)
    }

    @Test func `a running majority is left to its election`() throws {
        #expect(try Scene(survivors: [1, 2]).report.stage == .electing)
    }

    @Test func `a node that another survivor reaches is not given up`() throws {
        var scene = try Scene()
        scene.surveys[0].connected = [NodeID(2)]
        #expect(scene.report.stage == .blocked && scene.report.detail.contains("reaches node 2"))
    }

    @Test func `a recent loss is pointed out, without changing the plan`() throws {
        var scene = try Scene()
        let later = scene.report
        scene.recentlyLost = [node, NodeID(3)]
        #expect(scene.report.recentlyLost == ["3"] && scene.report.plan == later.plan)
        #expect(scene.report.losesNoMore(than: later) && later.losesNoMore(than: scene.report))
    }

    @Test func `a running recovery names only the survivors that it waits for`() throws {
        var scene = try Scene()
        scene.mayReturn = [NodeID(2), NodeID(3)]
        #expect(scene.report.detail.hasPrefix("waiting for nodes 2, 3,"))
        scene.surveys[0].record.survivors = [node, NodeID(3)]
        #expect(scene.report.detail.hasPrefix("waiting for node 3,"))
    }

    @Test func `a damaged replica is refused, with the nodes to start`() throws {
        var scene = try Scene()
        scene.surveys[0].replicas[GroupID(1)]?.isIntact = false
        #expect(scene.report.detail.contains("group 1 is damaged") && scene.report.detail.contains("nodes 1, 2, 3"))
    }

    @Test func `an empty group without a replica is founded anew`() throws {
        var scene = try Scene()
        scene.surveys[0].replicas[GroupID(2)] = nil
        let state = try scene.outcome().state
        let replica = try #require(state.replica(of: GroupID(2), on: node)).id
        #expect(state.founders[GroupID(2)] == [replica: node] && state.recoveringReplica(of: GroupID(2)) == nil)
    }

    @Test func `a shard returns to its source if the survivor lacks the freeze`() throws {
        var scene = try Scene()
        try scene.recordMove()
        try scene.log(.adoption, in: 2, at: 45)
        #expect(scene.report.groups.map(\.lastIndex) == [50, 50, 44])
        let (plan, state) = try scene.outcome()
        #expect(plan.steps[node]?[GroupID(2)] == .init(standsAlone: true, end: 44))
        let course = state.course(of: shard, in: GroupID(1), holding: ShardHolding(epoch: Epoch(1)), isSafe: true)
        #expect(course == .resume(Epoch(3), since: Epoch(1)))
    }

    @Test func `a shard stays with its target if group 0 has missed the move`() throws {
        var scene = try Scene()
        try scene.log(.freeze, in: 1, at: 42)
        try scene.log(.release(to: GroupID(2)), in: 1, at: 48)
        try scene.log(.adoption, in: 2, at: 45)
        #expect(scene.report.groups.map(\.lastIndex) == [50, 50, 50])
        let state = try scene.outcome().state
        #expect(state.shardMap?.owner(of: shard) == .init(group: GroupID(2), epoch: Epoch(3)))
        #expect(state.unsettledShards == [shard])
    }

    @Test func `a log ends before it releases the last copy of a shard`() throws {
        var scene = try Scene()
        try scene.recordMove()
        try scene.log(.freeze, in: 1, at: 42)
        try scene.log(.release(to: GroupID(2)), in: 1, at: 48)
        #expect(scene.report.groups.map(\.lastIndex) == [50, 47, 50])
        #expect(try scene.outcome().state.shardMap?.owner(of: shard).group == GroupID(1))
    }

    @Test func `a shard that no survivor has is refused`() throws {
        var scene = try Scene()
        try scene.recordMove()
        scene.surveys[0].replicas[GroupID(1)]?.tablets[shard] = .init(epoch: Epoch(2), isFrozen: true, isReleased: true)
        #expect(scene.report.stage == .blocked && scene.report.detail.contains("group 2, with shard 1"))
    }

    @Test func `a copy is released that a shard has left behind in moves that group 0 lacks`() throws {
        var scene = try Scene()
        try scene.apply(.movesPlanned([.init(shard, to: GroupID(2))]))
        scene.surveys[0].replicas[GroupID(1)]?.tablets[shard] = .init(epoch: Epoch(3))
        scene.surveys[0].replicas[GroupID(2)]?.tablets[shard] = .init(epoch: Epoch(3), isFrozen: true)
        let state = try scene.outcome().state
        #expect(state.shardMap?.owner(of: shard).group == GroupID(1) && state.arrivals[shard]?.epoch == Epoch(3))
    }

    @Test func `a shard's epoch passes that of a tablet that was released in moves that group 0 lacks`() throws {
        var scene = try Scene()
        scene.surveys[0].replicas[GroupID(2)]?.tablets[shard] = .init(epoch: Epoch(3), isFrozen: true, isReleased: true)
        let owner = try #require(try scene.outcome().state.shardMap?.owner(of: shard))
        #expect(owner.group == GroupID(1) && owner.epoch > Epoch(3))
    }

    @Test func `group 0 gets the split that it has missed`() throws {
        var scene = try Scene()
        try scene.log(.split(try #require(scene.state.middleSplit(of: shard)), isRepeat: false), in: 1, at: 45)
        #expect(try scene.outcome().state.shardMap?.ranges.cuts == [12_288])
    }

    @Test func `the upper half of a repeated split does not replace the real one`() throws {
        var scene = try Scene()
        try scene.apply(.splitPlanned(shard, cut: 12_288), .shardSplit(cut: 12_288))
        let (upper, epoch) = (ShardID(2), Epoch(2))
        scene.surveys[0].replicas[GroupID(1)]?.tablets[shard] = .init(epoch: Epoch(3), isFrozen: true, isReleased: true)
        scene.surveys[0].replicas[GroupID(1)]?.tablets[upper] = .init(epoch: epoch, slots: 12_288..<Slot.count)
        scene.surveys[0].replicas[GroupID(2)]?.tablets[shard] = .init(epoch: Epoch(1))
        #expect(try scene.outcome().state.shardMap?.owner(of: upper).group == GroupID(1))
    }

    @Test func `the source repeats a split that followed a lost move`() throws {
        var scene = try Scene()
        try scene.recordMove()
        try scene.apply(.shardSettled(shard, Epoch(2)), .splitPlanned(shard, cut: 12_288), .shardSplit(cut: 12_288))
        let state = try scene.outcome().state
        let split = try #require(state.shardMap?.ranges.splits.first)
        let course = state.course(of: shard, in: GroupID(1), holding: ShardHolding(epoch: Epoch(1)), isSafe: true)
        #expect(course == .split(split, Epoch(3), isRepeat: true))
        #expect(state.shardMap?.shards(of: GroupID(1)).count == 3 && state.arrivals[split.upper] == nil)
    }

    @Test(arguments: [(["a"], []), (["b"], ["b"])] as [(Set<String>, Set<String>)])
    func `the standby ends if no voter of the main site survives`(before: Set<String>, after: Set<String>) throws {
        var scene = try Scene()
        scene.state.zoneRoles.standby = before
        #expect(try scene.outcome().state.zoneRoles.standby == after)
    }

    @Test func `a consistent standby has a recovery point, and no half transaction`() throws {
        var scene = try Scene.ofStandby()
        let consistent = scene.report
        #expect(consistent.recoveryPointMs == 800 && !consistent.warnings.contains { $0.contains("transaction") })
        scene.standby?.inconsistency = "a snapshot"
        #expect(scene.report.standbyInconsistency == "a snapshot")
        #expect(!scene.report.losesNoMore(than: consistent) && scene.report.plan != consistent.plan)
    }

    @Test func `a survey from before the standby has settled is not used`() throws {
        var scene = try Scene.ofStandby()
        scene.standby?.groups[1].appliedIndex = 51
        #expect(scene.report.stage == .waiting)
    }

    @Test func `a standby with a backlog is awaited, and not called inconsistent`() throws {
        var scene = try Scene.ofStandby()
        scene.standby = SettledStandby(inconsistency: "node 1 cannot finish applying its entries", isApplying: true)
        #expect(scene.report.stage == .waiting && scene.report.standbyInconsistency == nil)
    }

    @Test func `a voter's log keeps the standby's recovery point, but not its whole transactions`() throws {
        var scene = try Scene.ofStandby()
        scene.surveys[0].replicas[GroupID(2)]?.standbyIndex = nil
        #expect(scene.report.recoveryPointMs == 800 && scene.report.standbyInconsistency == nil)
        #expect(scene.report.warnings.contains { $0.contains("may remain in part") })
    }

    @Test func `a longer log is accepted with the shorter one, but not the reverse`() throws {
        var scene = try Scene()
        let shorter = scene.report
        scene.surveys[0].replicas[GroupID(1)]?.end.index = 51
        #expect(scene.report.losesNoMore(than: shorter) && !shorter.losesNoMore(than: scene.report))
    }

    @Test func `a survey decodes to itself`() throws {
        var scene = try Scene()
        try scene.log(.freeze, in: 1, at: 42)
        let plan = try scene.outcome().plan
        scene.surveys[0].record.plan = plan
        scene.surveys[0].replicas[GroupID(1)]?.tablets[shard]?.slots = 5..<9
        #expect(try NodeSurvey(decoding: scene.surveys[0].encoded) == scene.surveys[0])
        (scene.surveys[0].copies, scene.surveys[0].conflicts, scene.surveys[0].pointTime) = ([], [GroupID(1): 9], 8)
        scene.surveys[0].initialShardCount = 4
        scene.surveys[0].replicas[GroupID(1)]?.termStarts = .init(numbers: [1, 2, 3, 0, 2, 9, 7, 5])
        #expect(try NodeSurvey(decoding: scene.surveys[0].encoded) == scene.surveys[0])
    }
}

@Suite struct `a survivor's record of a recovery` {
    private let plan: RecoveryPlan
    private let prepared: RecoveryRecord

    init() throws {
        plan = try Scene().outcome().plan
        let fenced = try RecoveryRecord(cluster: Scene.cluster).obeying(.fence(ballot: 3, survivors: [NodeID(1)]))
        prepared = try fenced.obeying(.prepare(plan))
    }

    @Test func `a higher fence keeps the plan, but refuses to commit it`() throws {
        let overtaken = try prepared.obeying(.fence(ballot: 4, survivors: []))
        #expect(overtaken.plan == plan)
        for order in [RecoveryOrder.commit(ballot: 3), .commit(ballot: 4), .prepare(plan), .lift(ballot: 3)] {
            #expect(throws: ServiceError.self) { try overtaken.obeying(order) }
        }
    }

    @Test func `a committed plan is neither lifted nor replaced`() throws {
        let committed = try prepared.obeying(.commit(ballot: 3))
        #expect(try committed.obeying(.commit(ballot: 3)) == committed)
        for order in [RecoveryOrder.fence(ballot: 4, survivors: []), .lift(ballot: 3)] {
            #expect(throws: ServiceError.self) { try committed.obeying(order) }
        }
    }

    @Test func `the cluster id at the start decides what is left to do`() {
        #expect(prepared.resumed(in: Scene.cluster) == prepared)
        #expect(prepared.resumed(in: plan.cluster).awaitedIndex == 52 && !prepared.resumed(in: plan.cluster).isFenced)
        #expect(prepared.resumed(in: ClusterID(high: 5, low: 5)).isEmpty)
    }

    @Test func `every damaged byte is noticed`() throws {
        let bytes = prepared.encoded
        #expect(try RecoveryRecord(decoding: bytes) == prepared)
        for index in bytes.indices {
            var damaged = bytes
            damaged[index] ^= 4
            #expect(throws: (any Error).self) { try RecoveryRecord(decoding: damaged) }
        }
    }
}
