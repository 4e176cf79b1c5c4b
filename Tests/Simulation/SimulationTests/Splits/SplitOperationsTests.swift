import KVAdminModel
import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVReplication
import KVRequests
import KVService
import KVSimulation
import Testing

@Suite struct `splits in a cluster with trouble` {
    private let shard = ShardID(0)

    private func refusal(of shard: ShardID, in placed: ScriptedCluster) -> String {
        #expect(throws: ServiceError.self) { try placed.order { $0.split(shard, isDryRun: false, completion: $1) } }?
            .message ?? ""
    }

    @Test(arguments: [4, 600])
    func `a node that was down during three splits catches up, by its log or by a snapshot`(keys: Int) throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) { $0.shardCount = 1 }
        try placed.write(keys: 24)
        placed.crash(NodeID(3))
        try placed.run(for: .seconds(2))
        for number: UInt32 in [0, 1, 0] { try placed.splitNow(ShardID(number)) }
        try placed.write(keys: keys)
        placed.start(NodeID(3))
        try placed.checkReplicas()
        #expect(try placed.node(NodeID(3)).hostedReplica(of: GroupID(1))?.tablets.count == 4)
        try placed.verify(keys: 24)
    }

    @Test func `a node joins a cluster that has split`() throws {
        let placed = try ScriptedCluster(seed: 2, nodes: 3) { $0.shardCount = 2 }
        try placed.write(keys: 24)
        try placed.splitNow(shard)
        try placed.add(NodeID(4))
        try placed.waitForRest()
        try placed.checkReplicas()
        try placed.verify(keys: 24)
    }

    @Test func `a shard of one slot, and an unknown shard, are refused`() throws {
        let placed = try ScriptedCluster(seed: 3, nodes: 3, spares: 0)
        for _ in 0..<11 { try placed.splitNow(shard) }
        #expect(refusal(of: shard, in: placed).contains("only one slot"))
        #expect(refusal(of: ShardID(19), in: placed).contains("shards are 0 to 18"))
    }

    @Test func `both halves serve while group 0 has not recorded the split`() throws {
        let placed = try ScriptedCluster(seed: 5, nodes: 3, spares: 0) { $0.shardCount = 1 }
        let split = try placed.planSplit(of: shard)
        let leader = try placed.node(placed.leader(of: GroupID(1)))
        try placed.wait("the leader knows the plan") { leader.controllerState.plannedSplit != nil }
        for id in placed.running { placed.deafen(id, to: .controller, for: .seconds(3)) }
        try placed.wait("the group splits") { leader.servedShards.count == 2 }
        try placed.write(keys: 24)
        #expect(placed.state.plannedSplit == split)
        try placed.wait(for: split)
        try placed.verify(keys: 24)
    }

    @Test func `a moving half is refused, and cluster clients then get its slots under the new group`() throws {
        let placed = try ScriptedCluster(seed: 6, nodes: 3, spares: 0) { $0.shardCount = 2 }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
        try placed.write(keys: 24)
        try placed.splitNow(shard)
        try placed.run(for: .seconds(2))
        try placed.order { $0.place(.move(ShardID(2), to: GroupID(2)), isDryRun: false, completion: $1) }
        #expect(refusal(of: ShardID(2), in: placed).contains("shard 2 is moving"))
        try placed.wait("the move settles") { !placed.state.isMovingShards(GroupID(1)) }
        let ranges = try placed.ask(NodeID(1)) { $0.status(completion: $1) }.slotRanges
        #expect(ranges.map { "\($0.first)-\($0.last) \($0.group)" } == ["0-4095 1", "4096-8191 2", "8192-16383 1"])
        try placed.verify(keys: 24)
    }
}
