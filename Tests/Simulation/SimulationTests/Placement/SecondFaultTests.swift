import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVRequests
import KVService
import KVSimulation
import Testing

/// A node or a link fails while a change is under way, or while another node is down.
struct SecondFaultTests {
    enum Remedy: CaseIterable { case remove, replace }

    private let group = GroupID(1)

    private func retire(_ dead: NodeID, by remedy: Remedy, in placed: ScriptedCluster) throws {
        let spare = NodeID(5)
        try placed.run(for: .seconds(4))
        let change: MemberChange =
            remedy == .remove ? .remove(dead) : .replace(dead, by: spare, peerAddress: ScriptedCluster.address(spare))
        try placed.order { $0.change(change, completion: $1) }
        if remedy == .replace { placed.start(spare) }
        try placed.wait("all departures finish") {
            placed.state.nodes[dead] == nil && !placed.state.nodes.values.contains(where: \.isLeaving)
        }
        for id in placed.running where placed.state.nodes[id] == nil { placed.crash(id) }
        try placed.waitForRest()
        try placed.verify(keys: 12)
    }

    @Test(arguments: Remedy.allCases)
    func `a replacement that dies after taking some groups can be retired`(remedy: Remedy) throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3) { $0.placement.shardsPerGroup = 4 }
        let (old, new) = (NodeID(3), NodeID(4))
        try placed.write(keys: 12)
        placed.deafen(new, to: GroupID(2), for: .seconds(60))
        try placed.order {
            $0.change(.replace(old, by: new, peerAddress: ScriptedCluster.address(new)), completion: $1)
        }
        placed.start(new)
        try placed.wait("one group arrives") {
            placed.state.nodes(of: group).contains(new) && !placed.state.isChanging(group)
        }
        placed.crash(new)
        try retire(new, by: remedy, in: placed)
        #expect(placed.state.dataGroups.allSatisfy { placed.state.voterNodes(of: $0).count == 3 })
    }

    @Test(arguments: Remedy.allCases)
    func `a node that dies while it takes the data of a leaving node can be retired`(remedy: Remedy) throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 4) { $0.zone = "" }
        try placed.write(keys: 12)
        try placed.order { $0.change(.remove(NodeID(4)), completion: $1) }
        placed.crash(NodeID(3))
        try retire(NodeID(3), by: remedy, in: placed)
    }

    @Test func `a replacement waits for the shard moves that the driver began`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3) { $0.zone = "" }
        let (old, new) = (NodeID(3), NodeID(5))
        try placed.write(keys: 12)
        try placed.add(NodeID(4))
        try placed.wait("shards move") { placed.state.refusalWhileShardsMove(on: old) != nil }
        let change = MemberChange.replace(old, by: new, peerAddress: ScriptedCluster.address(new))
        #expect(try placed.ask(placed.leader(of: .controller)) { $0.change(change, completion: $1) }.get())
    }

    /// Blocks group 0's messages to the leader of `group`, after making sure that another node leads group 0.
    private func cutOffLeader(of group: GroupID, in placed: ScriptedCluster) throws -> NodeID {
        let leader = try placed.leader(of: group)
        if try placed.leader(of: .controller) == leader {
            try placed.order { $0.transferLeadership(of: .controller, to: nil, completion: $1) }
        }
        placed.deafen(leader, to: .controller, for: .seconds(120))
        return leader
    }

    @Test func `a follower refers the replacement of a wiped host to the leader without waiting`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3)
        let leader = try placed.leader(of: .controller)
        let followers = placed.running.filter { $0 != leader }
        let lost = followers[0]
        placed.crash(lost)
        try placed.run(for: .seconds(3))
        let change = MemberChange.replace(
            lost,
            by: lost,
            peerAddress: ScriptedCluster.address(lost),
            isKnownLost: false
        )
        let begun = placed.world.now
        let answer = try placed.ask(followers[1]) { $0.change(change, completion: $1) }
        #expect(throws: ServiceError.self) { try answer.get() }
        #expect(placed.world.now - begun < 1_000_000_000)
    }

    @Test func `a leader without a controller lease gives its group to a follower`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 5) {
            $0.placement.divide = .never
            $0.placement.repairAfterNanoseconds = 600_000_000_000
        }
        let leader = try cutOffLeader(of: group, in: placed)
        let followers = placed.state.nodes(of: group).filter { $0 != leader }
        placed.crash(followers[0])
        try placed.run(for: .seconds(22))
        try placed.put("key", "value", at: followers[1])
    }

    @Test func `a shard arrives although the leader of its new group is cut off from group 0`() throws {
        let (placed, target) = (try ScriptedCluster(seed: 1, nodes: 3), GroupID(2))
        try placed.order { $0.changePlacement(.addGroup(like: group), isDryRun: false, completion: $1) }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(2))
        let leader = try cutOffLeader(of: target, in: placed)
        if try placed.leader(of: group) == leader {
            _ = try placed.ask(leader) { $0.transferLeadership(of: group, to: nil, completion: $1) }.get()
        }
        try placed.order { $0.place(.move(ShardID(0), to: target), isDryRun: false, completion: $1) }
        try placed.wait("the move settles", seconds: 20) { !placed.state.isMovingShards(target) }
        #expect(placed.state.shardMap?.owner(of: ShardID(0)).group == target)
    }
}
