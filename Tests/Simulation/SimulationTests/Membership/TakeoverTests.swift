import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVNode
import KVNodeCore
import KVReplication
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation
@testable import KVOperations

/// The main site has the nodes 1 to 3, and the standby has the nodes 4 and 5, with one data group each.
struct TakeoverTests {
    let main = [1, 2, 3].map { NodeID($0) }
    let standby: [NodeID]
    let cluster: ScriptedCluster

    init() throws { try self.init(standby: [4, 5].map { NodeID($0) }) }

    init(standby: [NodeID], spares: Int = 0, groups: Int = 2, seed: UInt64 = 1) throws {
        self.standby = standby
        cluster = try ScriptedCluster.withStandby(
            seed: seed,
            standbyNodes: standby.count,
            spares: spares,
            groups: groups
        ) {
            $0.placement.repairAfterNanoseconds = 600_000_000_000
            ($0.logSegmentBytes, $0.group.retainedLogBytes, $0.tablet.memtableBytes) = (4 << 10, 16 << 10, 2 << 10)
        }
        try cluster.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try cluster.write(keys: 40)
        try cluster.run(for: .seconds(4))
    }

    func status(at id: NodeID) -> NodeStatus.Standby? { try? cluster.node(id).control.standby.status }

    func has(_ alarm: NodeAlarm, at id: NodeID) -> Bool {
        (try? cluster.node(id).standingAlarms.contains { $0.alarm == alarm }) == true
    }

    /// The main site's state of group 0, which is behind the standby's after a return from older images.
    var state: ControllerState { cluster.cluster.leader(of: .controller)?.node?.controllerState ?? cluster.state }

    func group(on node: NodeID) throws -> GroupID {
        try #require(cluster.state.dataGroups.first { cluster.state.replica(of: $0, on: node) != nil })
    }

    func key(in group: GroupID) throws -> String {
        let map = try #require(state.shardMap)
        return try #require(
            (0..<64).map { "{job-\($0)}" }.first { map.locate(Slot(key: Array($0.utf8))).group == group }
        )
    }

    func move(firstShardOf source: GroupID, to target: GroupID) throws {
        try move(try #require(state.shardMap?.shards(of: source).first), to: target)
    }

    func move(_ shard: ShardID, to target: GroupID) throws {
        try cluster.order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
        try cluster.wait("the move settles") { state.moves.isEmpty && state.unsettledShards.isEmpty }
    }

    /// Writes until a cut-off standby replica needs a snapshot.
    func outrunLog(of group: GroupID, on node: NodeID) throws {
        try outrunLog(of: group, past: try #require(try cluster.node(node).hostedReplica(of: group)?.lastIndex))
    }

    func outrunLog(of group: GroupID, past end: LogIndex) throws {
        let filler = try key(in: group)
        for number in 0..<2_000 {
            try cluster.put("\(filler)\(number % 10)", String(repeating: "x", count: 500), at: main[0])
            try cluster.run(for: .milliseconds(20))
            if try cluster.node(cluster.leader(of: group)).hostedReplica(of: group)?.firstIndex ?? 0 > end + 5 { break }
        }
    }

    /// Lets the main site replace the replicas of a standby node that is down.
    func repairStandby(without absent: NodeID? = nil) throws {
        for id in main where id != absent {
            cluster.cluster.settings[id]?.placement.repairAfterNanoseconds = 5_000_000_000
            cluster.restart(id)
        }
        try cluster.run(for: .seconds(3))
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try cluster.run(for: .seconds(40))
    }

    @discardableResult
    func takeOver(keepsLaterWrites: Bool = false) throws -> ClusterRecovery {
        let point = standby.compactMap { status(at: $0)?.recoveryPointMs }.max()
        cluster.lose(main)
        cluster.slowTransfers(to: standby[1], nil)
        let preview = try cluster.previewRecovery(at: standby[0])
        try #require(preview.stage == .preview && preview.recoveryPointMs ?? 0 >= point ?? .max, "\(preview)")
        #expect(try cluster.finishRecovery(preview, at: standby, keepsLaterWrites: keepsLaterWrites).stage == .serving)
        return preview
    }

    @Test func `the standby takes over while the target of a move waits for its snapshot`() throws {
        cluster.slowTransfers(to: standby[1], .seconds(600))
        try move(firstShardOf: try group(on: standby[0]), to: try group(on: standby[1]))
        try cluster.run(for: .seconds(20))
        try takeOver()
        try cluster.verify(keys: 40)
    }

    @Test func `a snapshot that lacks a moved shard does not cost the standby its only copy`() throws {
        let (source, target) = (try group(on: standby[0]), try group(on: standby[1]))
        let before = status(at: standby[0])?.recoveryPointMs
        cluster.isolate(standby)
        try move(firstShardOf: source, to: target)
        try outrunLog(of: source, on: standby[0])
        cluster.deafen(standby[1], to: target, for: .seconds(600))
        cluster.heal()
        try cluster.wait("a tablet is kept") {
            (try? cluster.node(standby[0]).control.standby.keptTabletCount) ?? 0 > 0
        }
        try cluster.run(for: .seconds(3))
        #expect(status(at: standby[0])?.recoveryPointMs ?? .max <= (before ?? 0) + 1_000)
        cluster.restart(standby[0])
        try cluster.run(for: .seconds(1))
        try takeOver()
        try cluster.verify(keys: 40)
        try cluster.wait("the kept tablet is removed") {
            (try? cluster.node(standby[0]).control.standby.keptTabletCount) == 0
        }
    }

    @Test func `a survivor that knows the coordinator only by an introduction enters the new cluster`() throws {
        let (first, added) = (NodeID(4), NodeID(5))
        let cluster = try Self(standby: [first], spares: 1).cluster
        cluster.deafen(first, to: .controller, for: .seconds(600))
        try cluster.add(added)
        try cluster.run(for: .seconds(5))
        cluster.lose(main)
        cluster.deafen(first, to: .controller, for: .zero)
        let report = try cluster.finishRecovery(cluster.previewRecovery(at: added), at: [first, added])
        #expect(report.stage == .serving && report.survivors == ["4", "5"])
        try cluster.verify(keys: 40)
    }

    @Test func `a standby node keeps its replicas if its replacement fails`() throws {
        let test = try Self(standby: standby, spares: 1)
        let (cluster, successor, group) = (test.cluster, NodeID(6), try test.group(on: standby[1]))
        for id in [standby[0], successor] { cluster.slowTransfers(to: id, .seconds(20)) }
        let change = MemberChange.replace(standby[1], by: successor, peerAddress: ScriptedCluster.address(successor))
        try cluster.order { $0.change(change, completion: $1) }
        cluster.start(successor)
        try cluster.wait("the successor joins") { test.state.replica(of: group, on: successor) != nil }
        cluster.lose([successor])
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try cluster.wait("another copy begins", seconds: 90) { test.state.replica(of: group, on: standby[0]) != nil }
        try cluster.run(for: .seconds(5))
        try test.takeOver()
        try cluster.verify(keys: 40)
    }

    @Test func `a takeover keeps the newer lower half of a split whose upper half it lacks`() throws {
        let (ahead, behind) = (try group(on: standby[0]), try group(on: standby[1]))
        let shard = try #require(state.shardMap?.shards(of: behind).last)
        cluster.isolate(standby)
        try cluster.splitNow(shard)
        try move(shard, to: ahead)
        let slots = try #require(state.shardMap?.slots(of: shard))
        let key = try #require(
            (0..<256).map { "job-\($0)" }.first { slots.contains(Int(Slot(key: Array($0.utf8)).rawValue)) }
        )
        try cluster.put(key, "new", at: main[0])
        try outrunLog(of: ahead, on: standby[0])
        cluster.deafen(standby[1], to: behind, for: .seconds(600))
        for id in standby { cluster.deafen(id, to: .controller, for: .seconds(600)) }
        cluster.heal()
        try cluster.wait("the lower half arrives") {
            (try? cluster.node(standby[0]).hostedReplica(of: ahead)?.tablet(of: shard)) != nil
        }
        try cluster.run(for: .seconds(1))
        for id in standby { cluster.deafen(id, to: .controller, for: .zero) }
        try takeOver()
        try cluster.verify(keys: 40)
        #expect(try cluster.get(key, at: standby[0]) == "new")
    }

    @Test(arguments: [2, 4])
    func `the standby takes over although it has a later split, and lacks earlier ones`(lacked: Int) throws {
        let (ahead, behind) = (try group(on: standby[0]), try group(on: standby[1]))
        cluster.isolate(standby)
        for group in Array(repeating: behind, count: lacked) + [ahead] {
            try cluster.splitNow(try #require(cluster.state.shardMap?.shards(of: group).last))
        }
        try outrunLog(of: ahead, on: standby[0])
        cluster.deafen(standby[1], to: behind, for: .seconds(600))
        for id in standby { cluster.deafen(id, to: .controller, for: .seconds(600)) }
        cluster.heal()
        try cluster.wait("a tablet is kept") {
            (try? cluster.node(standby[0]).control.standby.keptTabletCount) ?? 0 > 0
        }
        try cluster.run(for: .seconds(1))
        for id in standby { cluster.deafen(id, to: .controller, for: .zero) }
        try takeOver()
        try cluster.verify(keys: 40)
    }

    @Test func `a copy from before the recovery of its group is older, whatever its index`() {
        let abandoned = TabletCopy.Version(epoch: Epoch(1), term: 3, index: 300)
        #expect(abandoned < TabletCopy.Version(epoch: Epoch(1), term: RecoveryTerms.first(after: 3), index: 44))
    }

    @Test(arguments: [false, true])
    func `a write is kept only with its predecessor in another group`(keepsLaterWrites: Bool) throws {
        let (first, second) = (try key(in: try group(on: standby[1])), try key(in: try group(on: standby[0])))
        cluster.crash(standby[1])
        try cluster.put(first, "done", at: main[0])
        try cluster.put(second, "deleted", at: main[0])
        try cluster.run(for: .seconds(1))
        cluster.lose(main)
        cluster.start(standby[1])
        try cluster.run(for: .seconds(1))
        let preview = try takeOver(keepsLaterWrites: keepsLaterWrites)
        #expect(preview.standbyInconsistency == nil && preview.groups.count { $0.laterIndex != nil } == 1)
        #expect(try cluster.get(first, at: standby[0]) == nil)
        #expect(try cluster.get(second, at: standby[0]) == (keepsLaterWrites ? "deleted" : nil))
    }

    @Test func `the slots of a lost standby node are named, and start empty only on request`() throws {
        let (lost, kept) = (try key(in: try group(on: standby[1])), try key(in: try group(on: standby[0])))
        for key in [lost, kept] { try cluster.put(key, "old", at: main[0]) }
        try cluster.run(for: .seconds(3))
        cluster.lose(main + [standby[1]])
        let preview = try cluster.previewRecovery(at: standby[0])
        #expect(preview.stage == .blocked && !preview.lostSlots.isEmpty && preview.recoveryPointMs == nil)
        #expect(try cluster.callRecovery(at: standby[0], accepting: preview.plan).stage == .blocked)
        #expect(try cluster.finishRecovery(preview, at: [standby[0]]).stage == .serving)
        #expect(try [lost, kept].map { try cluster.get($0, at: standby[0]) } == [nil, "old"])
        try cluster.put(lost, "new", at: standby[0])
        #expect(has(.fewVoters, at: standby[0]))
    }

    @Test func `a new group's empty replica does not hide that the standby is inconsistent`() throws {
        let new = cluster.state.nextGroup
        for id in standby { cluster.deafen(id, to: new, for: .seconds(60)) }
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try cluster.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
        try cluster.wait("it has a replica") {
            standby.contains { (try? cluster.node($0).hostedReplica(of: new)) != nil }
        }
        cluster.lose(main)
        #expect(try cluster.previewRecovery(at: standby[0]).standbyInconsistency != nil)
    }

    @Test(arguments: [0, 1])
    func `a split does not keep a dead standby node's replica from being replaced`(splitOn: Int) throws {
        let (stuck, split) = (try group(on: standby[1]), try group(on: standby[splitOn]))
        cluster.lose([standby[1]])
        try cluster.put(try key(in: stuck), "new", at: main[0])
        try cluster.splitNow(try #require(cluster.state.shardMap?.shards(of: split).last))
        try repairStandby()
        #expect(try cluster.node(standby[0]).hostedReplica(of: stuck)?.appliedIndex ?? 0 > 0)
    }

    @Test func `empty founders stop serving until the operator accepts their cluster`() throws {
        cluster.lose(main)
        try cluster.startAgain(main, from: [:])
        try cluster.wait("they stop") { main.allSatisfy { has(.foundedAgain, at: $0) } }
        try cluster.run(for: .seconds(1))
        cluster.isolate(standby)
        for id in main { cluster.restart(id) }
        try cluster.run(for: .seconds(3))
        #expect(throws: ServiceError.self) { try cluster.put("key", "value", at: main[0]) }
        cluster.heal()
        for id in main { #expect(try cluster.ask(id) { $0.control.secondFounding.resume(completion: $1) }.get()) }
        cluster.restart(main[0])
        try cluster.run(for: .seconds(5))
        try cluster.put("key", "value", at: main[0])
        #expect(!main.contains { has(.foundedAgain, at: $0) })
    }

    @Test func `a standby node that hears no leader is not ready`() throws {
        cluster.deafen(standby[0], to: .controller, for: .seconds(5))
        try cluster.run(for: .seconds(4))
        #expect(try !cluster.node(standby[0]).isReady)
        try cluster.wait("it is ready again") { (try? cluster.node(standby[0]).isReady) == true }
    }
}
