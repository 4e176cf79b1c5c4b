import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVRequests
import KVService
import Testing

/// Membership changes in simulated clusters with placement on.
struct PlacedMemberTests {
    private let group = GroupID(1)

    /// Creates a cluster with one data group and a paused placement driver, so that only the test moves replicas.
    private func pausedCluster(seed: UInt64 = 1, nodes: Int) throws -> ScriptedCluster {
        let placed = try ScriptedCluster(seed: seed, nodes: nodes) {
            $0.zone = ""
            $0.placement.divide = .never
        }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.write(keys: 20)
        return placed
    }

    private func others(in placed: ScriptedCluster) -> [NodeID] {
        placed.running.filter { !placed.state.nodes(of: group).contains($0) }
    }

    private func move(from source: NodeID, to target: NodeID, in placed: ScriptedCluster) throws {
        try placed.order { $0.changePlacement(.move(group, from: source, to: target), isDryRun: false, completion: $1) }
        try placed.wait("the replica moves") { !placed.state.isChanging(group) }
    }

    private func remove(_ id: NodeID, from placed: ScriptedCluster) throws {
        try placed.order { $0.change(.remove(id), completion: $1) }
        try placed.wait("node \(id) leaves") { placed.state.nodes[id] == nil }
        placed.crash(id)
    }

    private func replace(_ old: NodeID, by new: NodeID, in placed: ScriptedCluster) throws {
        try placed.order {
            $0.change(.replace(old, by: new, peerAddress: ScriptedCluster.address(new)), completion: $1)
        }
        placed.start(new)
        try placed.wait("node \(new) replaces node \(old)") { placed.state.nodes[new]?.replaces == nil }
        if old != new { placed.crash(old) }
    }

    @Test func `the nodes that a group has left elect no leader when they return together`() throws {
        let placed = try pausedCluster(nodes: 8)
        // First move the data group to nodes that do not vote in group 0, so that group 0 keeps its majority when those
        // nodes crash.
        let old = placed.running.filter { !placed.state.voterNodes(of: .controller).contains($0) }
        try #require(old.count == 3)
        let misplaced = placed.state.nodes(of: group).filter { !old.contains($0) }
        for (source, target) in zip(misplaced, others(in: placed).filter(old.contains)) {
            try move(from: source, to: target, in: placed)
        }
        for (source, target) in zip(old, others(in: placed)) {
            placed.deafen(source, to: .controller, for: .seconds(60))
            try move(from: source, to: target, in: placed)
            placed.crash(source)
        }
        placed.isolate(old)
        for id in old { placed.start(id) }
        for _ in 0..<50 {
            try placed.run(for: .milliseconds(100))
            for id in old { try #require(placed.node(id).hostedReplica(of: group)?.isLeader == false) }
        }
        placed.heal()
        for id in old { placed.deafen(id, to: .controller, for: .zero) }
        try placed.wait("the old replicas are deleted") {
            old.allSatisfy { (try? placed.node($0))?.hostedReplica(of: group) == nil }
        }
        try placed.verify(keys: 20)
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `a group survives two power failures and the loss of its leader right after a move`(seed: UInt64) throws {
        let placed = try pausedCluster(seed: seed, nodes: 4)
        try move(from: placed.leader(of: group), to: others(in: placed)[0], in: placed)
        let leader = try placed.leader(of: group)
        for _ in 0..<2 {
            let running = placed.running
            for id in running { placed.crash(id) }
            for id in running where id != leader { placed.start(id) }
            try placed.run(for: .milliseconds(Int(seed) * 100))
        }
        try placed.verify(keys: 20)
    }

    @Test func `a node catches up although all voters of group 0 joined while it was down`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 5)
        let (away, acquaintance) = (NodeID(4), NodeID(5))
        for id in [away, acquaintance] { try placed.add(id, staysLearner: true) }
        try placed.waitForRest()
        placed.crash(away)
        for old: UInt64 in 1...3 { try replace(NodeID(old), by: NodeID(old + 5), in: placed) }
        placed.start(away)
        try placed.wait("the node catches up") { (try? placed.node(away))?.controllerState == placed.state }
    }

    @Test func `every node lists the roles in a group that it lacks`() throws {
        let placed = try pausedCluster(nodes: 6)
        for id in others(in: placed) {
            let members = try placed.ask(id) { $0.members(completion: $1) }.get().members
            let voters = members.filter { $0.replicas.contains { $0.ids.group == group && $0.role == "voter" } }
            #expect(voters.map(\.id) == placed.state.nodes(of: group).map(\.description))
            #expect(members.allSatisfy { $0.isSteady })
        }
    }

    @Test func `the leader of group 0 protects the majority of a group that it lacks`() throws {
        let placed = try pausedCluster(nodes: 5)
        let (holders, judge) = (placed.state.nodes(of: group), others(in: placed)[0])
        try placed.order { $0.transferLeadership(of: .controller, to: judge, completion: $1) }
        placed.pause(holders[0])
        let lost = MemberChange.replace(holders[1], by: holders[1], peerAddress: ScriptedCluster.address(holders[1]))
        let refusal = #expect(throws: ServiceError.self) { try placed.order { $0.change(lost, completion: $1) } }
        #expect(refusal?.message.contains("group 1 has 3 voters") == true, "\(refusal?.message ?? "")")
        placed.crash(holders[1])
        let stuck = #expect(throws: ServiceError.self) {
            try placed.order { $0.change(.remove(holders[1]), completion: $1) }
        }
        #expect(stuck?.message.contains("kvctl group recover 1") == true, "\(stuck?.message ?? "")")
    }

    @Test func `hosts join together, and dead, wiped and leading hosts are retired`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 3)
        try placed.write(keys: 20)
        let new = [NodeID(4), NodeID(5), NodeID(6)]
        for id in new {
            try placed.order {
                $0.change(.add(id, peerAddress: ScriptedCluster.address(id), staysLearner: false), completion: $1)
            }
        }
        for id in new { placed.start(id) }
        try placed.waitForRest()
        #expect(placed.state.voterNodes(of: .controller).count == 5)
        placed.wipe(NodeID(2))
        try replace(NodeID(2), by: NodeID(2), in: placed)
        placed.crash(NodeID(1))
        try remove(NodeID(1), from: placed)
        while placed.state.nodes.count > 2 { try remove(placed.leader(of: .controller), from: placed) }
        try placed.verify(keys: 20)
    }

    @Test func `a single node grows to three voters, one of them by promotion`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 1)
        try placed.write(keys: 20)
        try placed.add(NodeID(2))
        try placed.add(NodeID(3), staysLearner: true)
        try placed.order { $0.change(.promote(NodeID(3)), completion: $1) }
        try placed.waitForRest()
        placed.crash(NodeID(1))
        try placed.run(for: .seconds(3))
        try placed.verify(keys: 20)
    }
}
