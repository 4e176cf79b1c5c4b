import KVBase
import KVClusterSimulation
import KVController
import KVNodeCore
import KVOperations
import KVReplication
import KVRequests
import Testing

/// A six-node cluster that is about to lose two nodes, and with them the majority of one group.
private struct Disaster {
    static let key = "disputed"

    let placed: ScriptedCluster
    let group: GroupID
    /// The nodes that will be lost, starting with the group's leader.
    let lost: [NodeID]
    let survivor: NodeID

    init(seed: UInt64) throws {
        placed = try ScriptedCluster(seed: seed, nodes: 6) { ($0.shardCount, $0.placement.shardsPerGroup) = (4, 2) }
        try placed.write(keys: 24)
        try placed.put(Self.key, "old", at: NodeID(1))
        try placed.run(for: .milliseconds(500))
        let map = try #require(placed.state.shardMap)
        group = map.owner(of: map.shard(of: Slot(key: Array(Self.key.utf8)))).group
        let leader = try placed.leader(of: group)
        let followers = placed.state.nodes(of: group).filter { $0 != leader }
        (lost, survivor) = ([leader, followers[0]], followers[1])
        placed.permitDataLoss()
    }

    /// Writes entries that reach the nodes that are about to be lost, but not the surviving node.
    func writePastSurvivor() throws {
        placed.deafen(survivor, to: group, for: .seconds(1))
        for _ in 0..<20 { try placed.put(Self.key, "lost", at: lost[0]) }
    }

    func expectNoService(at nodes: [NodeID]) {
        for id in nodes {
            #expect(throws: ServiceError.self) { try placed.get(Self.key, at: id, .stale) }
            #expect(throws: ServiceError.self) { try placed.get(Self.key, at: id) }
            #expect(throws: ServiceError.self) { try placed.put(Self.key, "ghost", at: id) }
        }
    }

    func expectEverywhere(_ value: String) throws {
        try placed.waitForRest()
        #expect(placed.state.nodes(of: group).count == 3)
        for id in placed.running { #expect(try placed.get(Self.key, at: id, .stale) == value) }
        try placed.verify(keys: 24)
    }
}

extension ScriptedCluster {
    /// Recovers each group that had most of its replicas on the lost nodes.
    fileprivate func recoverGroups(lost: [NodeID]) throws {
        try run(for: .seconds(4))
        for group in state.dataGroups where state.nodes(of: group).count(where: lost.contains) > 1 {
            try order { $0.recoverGroup(group, isDryRun: false, completion: $1) }
        }
    }

    fileprivate func waitForTakeovers() throws {
        try wait("the survivors lead") { state.dataGroups.allSatisfy { state.recoveringReplica(of: $0) == nil } }
    }

    fileprivate func remove(_ nodes: [NodeID]) throws {
        for id in nodes {
            try run(for: .seconds(2))
            try order { $0.change(.remove(id), completion: $1) }
            try wait("node \(id) leaves") { state.nodes[id] == nil }
        }
    }
}

@Suite struct `a placed cluster that loses a majority` {
    @Test func `repeats the splits that the survivor has missed`() throws {
        let disaster = try Disaster(seed: 1)
        let placed = disaster.placed
        placed.deafen(disaster.survivor, to: disaster.group, for: .seconds(2))
        let shard = try #require(placed.state.shardMap?.shards(of: disaster.group).first)
        for half in [shard, ShardID(4), shard] { try placed.splitNow(half) }
        for id in disaster.lost { placed.crash(id) }
        #expect(try placed.node(disaster.survivor).hostedReplica(of: disaster.group)?.tablet(of: ShardID(4)) == nil)
        try placed.recoverGroups(lost: disaster.lost)
        try placed.waitForTakeovers()
        try disaster.expectEverywhere("old")
        try placed.checkReplicas()
    }

    enum Loss: CaseIterable { case crash, partition, pause }

    @Test(arguments: Loss.allCases)
    func `lost replicas serve nothing after the recovery, even among themselves`(loss: Loss) throws {
        let disaster = try Disaster(seed: 1)
        let (placed, lost) = (disaster.placed, disaster.lost)
        try disaster.writePastSurvivor()
        placed.isolate(lost)
        for id in lost where loss == .crash { placed.crash(id) }
        for id in lost where loss == .pause { placed.pause(id) }
        try placed.recoverGroups(lost: lost)
        try placed.waitForTakeovers()
        #expect(try placed.get(Disaster.key, at: disaster.survivor) == "old")
        try placed.put(Disaster.key, "new", at: disaster.survivor)
        for id in lost where loss == .pause { placed.resume(id) }
        if loss == .crash {
            for id in lost { placed.start(id) }
            try placed.run(for: .seconds(2))
        }
        disaster.expectNoService(at: lost)
        placed.heal()
        try disaster.expectEverywhere("new")
    }

    @Test func `lost replicas that removed the survivor from their configuration serve nothing`() throws {
        let disaster = try Disaster(seed: 9)
        let (placed, group, survivor) = (disaster.placed, disaster.group, disaster.survivor)
        try placed.order { $0.changePlacement(.drain(survivor), isDryRun: false, completion: $1) }
        let leader = try placed.node(disaster.lost[0])
        try placed.wait("all new members know of the move") {
            placed.state.isChanging(group) && leader.controllerState.isChanging(group)
                && placed.state.nodes(of: group).allSatisfy { (try? placed.node($0))?.hostedReplica(of: group) != nil }
        }
        let lost = placed.state.nodes(of: group)
        placed.isolate(lost)
        for id in lost { placed.deafen(id, to: .controller, for: .seconds(60)) }
        try placed.run(for: .seconds(16))
        #expect(leader.hostedReplica(of: group)?.replicaNodes.values.sorted() == lost)
        disaster.expectNoService(at: [disaster.lost[0]])
    }

    @Test func `a lost leader that reaches the restarted survivor overwrites nothing`() throws {
        let disaster = try Disaster(seed: 2)
        let (placed, lost, survivor) = (disaster.placed, disaster.lost, disaster.survivor)
        try disaster.writePastSurvivor()
        for id in lost { placed.crash(id) }
        try placed.recoverGroups(lost: lost)
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        placed.crash(survivor)
        placed.start(survivor)
        try placed.waitForTakeovers()
        try placed.put(Disaster.key, "new", at: survivor)
        for id in lost {
            placed.deafen(id, to: .controller, for: .seconds(8))
            placed.start(id)
        }
        try placed.run(for: .seconds(2))
        placed.crash(survivor, .loseAll)
        placed.start(survivor)
        try placed.run(for: .seconds(4))
        #expect(try placed.get(Disaster.key, at: survivor) == "new")
        for id in lost { #expect((try? placed.get(Disaster.key, at: id, .stale)) != "lost") }
        try placed.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try disaster.expectEverywhere("new")
    }

    @Test(arguments: [false, true])
    func `co-located groups that lose their majority during a shard move keep the shard`(hasChangedOwner: Bool) throws {
        let disaster = try Disaster(seed: 8)
        let (placed, source, target) = (disaster.placed, disaster.group, disaster.placed.state.nextGroup)
        let shard = try #require(placed.state.shardMap?.shards(of: source).first)
        try placed.order { $0.changePlacement(.addGroup(like: source), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(2))
        try placed.order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
        let survivor = try placed.node(disaster.survivor)
        try placed.wait("the move is under way") {
            survivor.hostedReplica(of: source)?.tablet(of: shard)?.isFrozen == true
                && (!hasChangedOwner || placed.state.moves.isEmpty)
        }
        for id in disaster.lost { placed.crash(id) }
        try placed.run(for: .seconds(4))
        #expect(placed.state.isMovingShards(source))
        for group in [target, source] {
            try placed.order { $0.recoverGroup(group, isDryRun: false, completion: $1) }
            try placed.wait("the move ends") { !placed.state.isMovingShards(source) }
        }
        try placed.waitForTakeovers()
        try disaster.expectEverywhere("old")
    }

    @Test func `a group that needs no recovery, or has no survivor, is refused`() throws {
        let disaster = try Disaster(seed: 3)
        let placed = disaster.placed
        func refusal(_ group: GroupID) -> String {
            let error = #expect(throws: ServiceError.self) {
                try placed.order { $0.recoverGroup(group, isDryRun: false, completion: $1) }
            }
            return error?.message ?? ""
        }
        #expect(refusal(disaster.group).contains("needs no recovery"))
        #expect(refusal(.controller).contains("use 'kvctl cluster recover'"))
        #expect(refusal(GroupID(99)).contains("there is no group 99"))
        for id in disaster.lost { placed.crash(id) }
        try placed.run(for: .seconds(12))
        let preview = try placed.order { $0.recoverGroup(disaster.group, isDryRun: true, completion: $1) }
        #expect(preview.survivor == disaster.survivor.description && placed.state.recoveries.isEmpty)
        placed.crash(disaster.survivor)
        try placed.run(for: .seconds(4))
        #expect(refusal(disaster.group).contains("no running node has an intact replica"))
    }

    @Test func `a complete group keeps serving without group 0`() throws {
        let disaster = try Disaster(seed: 4)
        for id in disaster.placed.running { disaster.placed.deafen(id, to: .controller, for: .seconds(30)) }
        try disaster.placed.run(for: .seconds(17))
        try disaster.placed.put(Disaster.key, "new", at: disaster.survivor)
        #expect(try disaster.placed.get(Disaster.key, at: disaster.survivor, .stale) != nil)
    }

    @Test func `the survivors keep their data if group 0 is recovered from a learner`() throws {
        let disaster = try Disaster(seed: 5)
        let (placed, state) = (disaster.placed, disaster.placed.state)
        let first = try #require(placed.running.first { !state.voterNodes(of: .controller).contains($0) })
        let absent = try #require(state.dataGroups.first { !state.nodes(of: $0).contains(first) })
        let followers = Array(state.nodes(of: absent).prefix(2))
        let lost = placed.running.filter { $0 != first && !followers.contains($0) }
        for id in placed.running { placed.crash(id) }
        let ticket = try #require(try placed.recover(first))
        for wrong in ["\(ticket.cluster):1", "\(ClusterID(high: 1, low: 2)):999"] {
            #expect(throws: NodeError.self) { try placed.recover(followers[0], following: RecoveryTicket(wrong)) }
        }
        for id in followers { try placed.recover(id, following: RecoveryTicket("\(ticket)")) }
        for id in [first] + followers { placed.start(id) }
        try placed.recoverGroups(lost: lost)
        try placed.waitForTakeovers()
        try placed.remove(lost)
        try disaster.expectEverywhere("old")
    }

    @Test func `one of three nodes recovers alone and grows again`() throws {
        let placed = try ScriptedCluster(seed: 6, nodes: 3)
        try placed.write(keys: 24)
        try placed.run(for: .milliseconds(500))
        placed.permitDataLoss()
        for id in placed.running { placed.crash(id) }
        #expect(try placed.recover(NodeID(2))?.controllerIndex == nil)
        placed.start(NodeID(2))
        try placed.remove([NodeID(1), NodeID(3)])
        for id in [NodeID(4), NodeID(5)] { try placed.add(id) }
        try placed.waitForRest()
        #expect(placed.state.voterNodes(of: GroupID(1)).count == 3)
        try placed.verify(keys: 24)
    }
}

@Suite struct `a backup of a placed cluster` {
    @Test func `stays readable after its replica has left the node, until the node restarts`() throws {
        let disaster = try Disaster(seed: 7)
        let (placed, group, id) = (disaster.placed, disaster.group, disaster.survivor)
        #expect(throws: ServiceError.self) {
            try placed.ask(id) { $0.beginBackup(.current, of: nil, completion: $1) }.get()
        }
        let held = try placed.ask(id) { $0.beginBackup(.current, of: [group], completion: $1) }.get()
        try placed.order { $0.changePlacement(.drain(id), isDryRun: false, completion: $1) }
        try placed.wait("the replica is deleted") { !placed.disk(of: id).exists("data/groups/\(group)") }
        #expect(!held.groups[0].tablets.isEmpty)
        for tablet in held.groups[0].tablets {
            for file in tablet.files {
                let path = "\(group)/\(tablet.shard)/\(file.name)"
                let read = try placed.ask(id) {
                    $0.readBackup(held.id, path: path, offset: 0, count: 1 << 20, completion: $1)
                }
                #expect(try read.get().count == Int(file.size))
            }
        }
        placed.crash(id, .keepAll)
        placed.start(id)
        try placed.run(for: .seconds(1))
        #expect(!placed.disk(of: id).exists("data/open-snapshots"))
    }
}
