import KVBase
import KVController
import KVNode
import KVReplication
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// Node 1 coordinates, node 2 leads the group of shard 1, and node 3 leads group 0.
@Suite struct `splits and transactions across groups` {
    private let stage: TransactionStage
    private let shard = ShardID(1)
    private let lower = SplitStage.key(in: 4_096..<6_144)
    private let upper = SplitStage.key(in: 6_144..<8_192)
    private var placed: ScriptedCluster { stage.placed }
    private var clients: RaceClients { stage.clients }

    init() throws { stage = try TransactionStage(seed: 1, SimulationOptions(), separatesGroups: false) { _ in } }

    private func orderSplit() throws -> ShardSplit {
        try placed.order { [shard] in $0.split(shard, isDryRun: false, completion: $1) }
    }

    @Test(arguments: [false, true])
    func `a locked shard is split after its transaction, which writes to both halves`(changesLeader: Bool) throws {
        stage.holdOutcome()
        let job = clients.send(clients.appending(to: lower, upper, stage.b))
        try stage.heldStep()
        let split = try orderSplit()
        if changesLeader { try placed.lead(stage.participant, at: NodeID(3)) }
        try placed.run(for: .milliseconds(300))
        let write = clients.send(clients.appending(to: upper))
        try placed.run(for: .milliseconds(50))
        #expect(placed.state.plannedSplit == split && write.result == nil)
        placed.release()
        try placed.wait(for: split)
        for call in [job, write] { try clients.reply(to: call) }
        try stage.audit()
    }

    @Test func `a coordinator with an old map commits once it knows both halves`() throws {
        placed.deafen(NodeID(1), to: .controller, for: .milliseconds(500))
        try placed.wait(for: orderSplit())
        try #require(placed.node(NodeID(1)).controllerState.shardMap?.shardCount == 4)
        try clients.ask(clients.appending(to: lower, upper, stage.b))
        try stage.audit()
    }

    /// Locks `upper` after a split, and then hands the group to node 2, which has not heard of that split.
    private func leadLockedHalfWithOldMap() throws {
        try placed.lead(stage.participant, at: NodeID(3))
        placed.deafen(NodeID(2), to: .controller, for: .seconds(3))
        try placed.wait(for: orderSplit())
        stage.holdOutcome()
        clients.send(clients.appending(to: upper, stage.b))
        try stage.heldStep()
        try placed.lead(stage.participant, at: NodeID(2))
        try #require(placed.node(NodeID(2)).controllerState.shardMap?.shardCount == 4)
    }

    @Test func `a write waits for a locked half that the leader's map lacks`() throws {
        try leadLockedHalfWithOldMap()
        clients.node = NodeID(2)
        let write = clients.send(RequestBatch([.set(upper + "x", to: "1")]))
        try placed.run(for: .milliseconds(10))
        placed.deafen(NodeID(2), to: .controller, for: .zero)
        try placed.run(for: .milliseconds(300))
        try #require(placed.node(NodeID(2)).controllerState.shardMap?.shardCount == 5)
        #expect(write.result == nil)
        placed.release()
        try clients.reply(to: write)
        try stage.audit()
    }

    @Test func `a new leader frees a locked half that its map lacks`() throws {
        try leadLockedHalfWithOldMap()
        placed.release { _ in false }
        try placed.run(for: .milliseconds(3_000))
        try stage.audit()
    }
}
