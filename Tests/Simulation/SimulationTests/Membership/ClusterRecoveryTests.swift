import KVAdminModel
import KVBase
import KVController
import KVNode
import KVNodeCore
import KVOperations
import KVReplication
import KVRequests
import KVSimulation
import KVTransport
import Testing

@testable import KVClusterSimulation

/// A cluster with some keys, which is about to lose all nodes but `survivors`.
struct LostSite {
    static let keyCount = 16

    let placed: ScriptedCluster
    let survivors: [NodeID]
    let lost: [NodeID]

    /// With five nodes, every node holds every group, and placement is off.
    init(seed: UInt64, nodes: Int, survivors: [UInt64], configure: (inout NodeSettings) -> Void = { _ in }) throws {
        placed = try ScriptedCluster(seed: seed, nodes: nodes) {
            ($0.shardCount, $0.placement.shardsPerGroup) = (4, 2)
            if nodes == 5 { $0.placement.replicas = .all }
            configure(&$0)
        }
        try placed.write(keys: Self.keyCount, valueBytes: 20)
        try placed.run(for: .milliseconds(200))
        self.survivors = survivors.map { NodeID($0) }
        lost = placed.running.filter { !survivors.contains($0.rawValue) }
    }

    /// Loses the nodes, and returns the preview.
    func strike() throws -> ClusterRecovery {
        placed.lose(lost)
        let preview = try placed.previewRecovery(at: survivors[0])
        try #require(preview.stage == .preview, "\(preview)")
        return preview
    }

    /// Finishes the recovery, and checks that exactly these nodes are members, with all keys and equal replicas.
    func finish(_ preview: ClusterRecovery, members: [NodeID]? = nil) throws {
        let members = members ?? survivors
        let end = try placed.finishRecovery(preview, at: members)
        try #require(end.stage == .serving, "\(end)")
        try placed.expectWorking(members, keys: Self.keyCount)
    }

    /// Starts the recovery, and holds back the orders of one kind to one node until `release` is called.
    func start(_ preview: ClusterRecovery, holding matches: @escaping (RecoveryOrder) -> Bool) throws {
        placed.hold { held in
            guard case .call(let call) = held.message, call.kind == .question,
                call.topic == PeerTopic.recoveryOrder.rawValue
            else { return false }
            return (try? RecoveryOrder(decoding: call.payload)).map(matches) == true
        }
        for id in survivors {
            placed.tell(id) { $0.control.clusterRecoverer.recover(accepting: preview.plan) { _ in } }
        }
        try placed.wait("the order is sent", seconds: 5) { !placed.held.isEmpty }
    }
}

extension ScriptedCluster {
    /// Checks that group 0 has exactly these members, which serve the keys of `write` from settled, equal replicas.
    func expectWorking(_ members: [NodeID], keys: Int) throws {
        try verify(keys: keys)
        try write(keys: keys, valueBytes: 30)
        let nodes = try members.map(node)
        try wait("the members settle") {
            let state = nodes[0].controllerState
            let wanted = min(members.count, state.placement?.replicas ?? .max)
            return state.nodes.keys.sorted() == members && state.unsettledShards.isEmpty
                && nodes.allSatisfy { $0.isReady && $0.controllerState == state && !$0.hasMovingShards }
                && state.dataGroups.allSatisfy { group in
                    let leader = cluster.leader(of: group)?.node?.hostedReplica(of: group)
                    return !state.isChanging(group) && leader?.configuration.voters.count == wanted
                }
        }
        try run(for: .milliseconds(300))
        for id in members {
            #expect(try node(id).stops.isEmpty && node(id).quarantines.isEmpty, "\(watch.summary)")
            #expect(!disk(of: id).exists("data/RECOVERY"))
            #expect(try get("data-0", at: id, .stale) == "0:" + String(repeating: "x", count: 30))
        }
    }

    func raisedAlarms(of id: NodeID) throws -> [NodeAlarm] { try node(id).standingAlarms.map(\.alarm) }

    func version(ofWriting key: String, at id: NodeID) throws -> UInt64 {
        try submit(RequestBatch(writing: key, [1], tag: 0), at: id)[0].get().version
    }
}

@Suite struct `one command recovers a cluster` {
    @Test func `after the loss of two zones, whose hosts then return as new members`() throws {
        let site = try LostSite(seed: 1, nodes: 6, survivors: [1, 4])
        let placed = site.placed
        let preview = try site.strike()
        #expect(preview.lostZones == ["b", "c"] && preview.lostNodes == ["2", "3", "5", "6"])
        #expect(preview.groups.count > 2 && preview.groups.allSatisfy { !$0.losesNothing && $0.lastTimeMs > 0 })
        let began = placed.world.now
        #expect(try placed.finishRecovery(preview, at: site.survivors).cluster != preview.cluster)
        try placed.put("first", "write", at: NodeID(4))
        #expect(placed.world.now - began < 3_000_000_000)
        try site.finish(preview)

        for id in site.lost { placed.start(id) }
        try placed.run(for: .seconds(2))
        for id in site.lost { #expect(try placed.raisedAlarms(of: id).contains(.superseded)) }
        #expect(throws: ServiceError.self) { try placed.put("first", "ghost", at: NodeID(2)) }
        #expect(try placed.get("first", at: NodeID(1)) == "write")
        placed.lose(site.lost)
        placed.wipe(NodeID(2))
        try placed.add(NodeID(2))
        try placed.expectWorking([1, 2, 4].map { NodeID($0) }, keys: LostSite.keyCount)
    }

    @Test func `without placement,  from the newest replica, with new versions`() throws {
        let site = try LostSite(seed: 2, nodes: 5, survivors: [4, 5])
        let placed = site.placed
        #expect(placed.state.placement == nil)
        try placed.lead(GroupID(1), at: NodeID(1))
        placed.deafen(NodeID(4), to: GroupID(1), for: .milliseconds(500))
        try placed.put("kept", "yes", at: NodeID(1))
        try placed.run(for: .milliseconds(5))
        placed.deafen(NodeID(5), to: GroupID(1), for: .milliseconds(500))
        let lostVersion = try placed.version(ofWriting: "gone", at: NodeID(1))
        let preview = try site.strike()
        #expect(preview.groups.last?.survivor == "5")
        try site.finish(preview)
        #expect(try placed.get("kept", at: NodeID(4), .stale) == "yes" && placed.get("gone", at: NodeID(4)) == nil)
        #expect(try placed.version(ofWriting: "gone", at: NodeID(4)) > lostVersion)
    }

    @Test func `and leaves the groups alone that keep their majority`() throws {
        let placed = try ScriptedCluster(seed: 3, nodes: 6) { ($0.shardCount, $0.placement.shardsPerGroup) = (4, 2) }
        try placed.write(keys: LostSite.keyCount)
        try placed.run(for: .milliseconds(200))
        let state = placed.state
        let (whole, other) = (state.dataGroups[0], state.dataGroups[1])
        let kept = Set(state.nodes(of: whole).suffix(2) + state.nodes(of: other).suffix(1))
        try #require(
            state.voterNodes(of: .controller).count(where: kept.contains) * 2 <= state.voterNodes(of: .controller).count
        )
        placed.lose(placed.running.filter { !kept.contains($0) })
        let survivors = kept.sorted()
        let preview = try placed.previewRecovery(at: survivors[0])
        #expect(preview.startsNewCluster && preview.groups.first { $0.id == "\(whole)" }?.losesNothing == true)
        #expect(try placed.finishRecovery(preview, at: survivors).stage == .serving)
        #expect(try placed.node(survivors[0]).controllerState.recoveries[whole] == nil)
        try placed.expectWorking(survivors, keys: LostSite.keyCount)
    }

    @Test func `under its old id if group 0 has a leader`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 6) { ($0.shardCount, $0.placement.shardsPerGroup) = (4, 2) }
        try placed.write(keys: LostSite.keyCount)
        try placed.run(for: .milliseconds(200))
        let lost = Array(placed.state.nodes(of: GroupID(1)).prefix(2))
        placed.lose(lost)
        try placed.run(for: .seconds(2))
        let preview = try placed.previewRecovery(at: placed.running[0])
        #expect(preview.stage == .preview && !preview.startsNewCluster && preview.withoutMajority.contains("1"))
        let end = try placed.finishRecovery(preview, at: placed.running)
        #expect(end.stage == .serving && end.cluster == preview.cluster)
        try placed.expectWorking(placed.running, keys: LostSite.keyCount)
    }

    @Test(arguments: [3, 5])
    func `from learners alone, which keep their whole logs`(nodes: Int) throws {
        let site = try LostSite(seed: 4, nodes: nodes, survivors: []) { $0.placement.divide = .never }
        let (placed, group) = (site.placed, GroupID(1))
        let learners = [NodeID(UInt64(nodes + 1)), NodeID(UInt64(nodes + 2))]
        for id in learners { try placed.add(id, staysLearner: true) }
        try placed.waitForRest()
        let leader = try placed.leader(of: group)
        let committed = try #require(try placed.node(leader).hostedReplica(of: group)?.lastIndex)
        // The learners store entries that they never learn to be committed.
        for id in site.lost where id != leader { placed.deafen(id, to: group, for: .seconds(1)) }
        placed.send(RequestBatch(writing: "late", [1], tag: 0), at: leader, to: ReplyLog())
        try placed.run(for: .milliseconds(20))
        placed.lose(site.lost)
        let preview = try placed.previewRecovery(at: learners[0])
        #expect(preview.recoveryPointMs == nil && preview.groups.last?.lastIndex == committed + 1)
        try site.finish(preview, members: learners)
        for id in learners { placed.crash(id, .loseAll) }
        for id in learners { placed.start(id) }
        try placed.verify(keys: LostSite.keyCount)
        for id in learners { #expect(try placed.get("late", at: id) != nil) }
    }

    @Test func `but not while it has a majority, or a group without a replica`() throws {
        let site = try LostSite(seed: 1, nodes: 6, survivors: [1, 4])
        let placed = site.placed
        #expect(try placed.previewRecovery(at: NodeID(2)).stage == .serving)
        let preview = try site.strike()
        #expect(throws: ServiceError.self) { try placed.callRecovery(at: NodeID(1), accepting: "00000000") }
        placed.lose([NodeID(4)])
        try placed.run(for: .milliseconds(100))
        let refusal = try placed.finishRecovery(preview, at: [NodeID(1)])
        #expect(refusal.stage == .blocked && refusal.detail.contains("no running node has a usable replica of group"))
        #expect(!placed.disk(of: NodeID(1)).exists("data/RECOVERY"))
    }
}
