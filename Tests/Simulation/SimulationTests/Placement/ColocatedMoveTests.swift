import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVRequests
import KVService
import Testing

@testable import KVReplication

/// Tests shard moves when the leader of group 0 has no replica of the source or the target group.
struct ColocatedMoveTests {
    private let source = GroupID(1)
    private let target = GroupID(2)
    private let placed: ScriptedCluster

    init() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 6) { $0.placement.divide = .never }
        self.placed = placed
        try change(.pause)
        let (leader, nodes) = (try placed.leader(of: .controller), placed.state.nodes(of: source))
        if nodes.contains(leader) {
            let zone = placed.state.nodes[leader]?.zone
            let free = try #require(
                placed.running.first { !nodes.contains($0) && placed.state.nodes[$0]?.zone == zone }
            )
            try change(.move(source, from: leader, to: free))
            try placed.waitForRest()
        }
        try change(.addGroup(like: source))
        try placed.write(keys: 40)
        try placed.run(for: .seconds(2))
        try #require(!placed.state.nodes(of: source).contains(try placed.leader(of: .controller)))
    }

    private func change(_ change: ParsedPlacementChange) throws {
        try placed.order { $0.changePlacement(change, isDryRun: false, completion: $1) }
    }

    private func start(_ change: ParsedShardChange) throws {
        try placed.order { $0.place(change, isDryRun: false, completion: $1) }
    }

    private func settle() throws {
        try placed.wait("the moves settle") { !placed.state.isMovingShards(source) }
    }

    private func replaceSourceByTarget() throws {
        for step in [ParsedShardChange.join(target), .leave(source)] {
            try start(step)
            try settle()
        }
        try change(.removeGroup(source))
    }

    private func holdsAllShards(_ id: NodeID) -> Bool {
        (try? placed.node(id))?.hostedReplica(of: target)?.tablets.count == 8
    }

    @Test func `a group hands all its shards to a co-located one and is removed while clients run`() throws {
        placed.startClients()
        try replaceSourceByTarget()
        // Every replica already has the shards, so none needs a snapshot.
        #expect(placed.state.nodes(of: target).allSatisfy(holdsAllShards))
        try placed.stopClients()
        try placed.verify(keys: 40)
    }

    @Test func `a replica that missed the moves catches up after the source is removed`() throws {
        let late = placed.state.nodes(of: source)[0]
        placed.crash(late)
        try placed.run(for: .seconds(2))
        try replaceSourceByTarget()
        placed.start(late)
        try placed.wait("the late replica has all shards") { holdsAllShards(late) }
        try placed.verify(keys: 40)
    }

    @Test func `a group takes its adopted shards to a node without the source, and is no longer co-located`() throws {
        try start(.join(target))
        try settle()
        let (state, new) = (placed.state, try placed.leader(of: .controller))
        let old = try #require(state.nodes(of: target).first { state.nodes[$0]?.zone == state.nodes[new]?.zone })
        try change(.move(target, from: old, to: new))
        try placed.waitForRest()
        let replica = try #require(try placed.node(new).hostedReplica(of: target))
        #expect(replica.tablets.count == 4 && replica.counters.rebuilds == 0)
        for order in [ParsedShardChange.leave(target), .move(ShardID(0), to: target)] {
            let error = #expect(throws: ServiceError.self) { try start(order) }
            #expect(error?.message.contains("kvctl group move") == true)
        }
        try placed.verify(keys: 40)
    }

    @Test func `a move whose groups lost their majority is aborted, and the shard serves again`() throws {
        try start(.move(ShardID(0), to: target))
        let lost = placed.state.nodes(of: source).prefix(2)
        for id in lost { placed.crash(id) }
        try settle()
        #expect(placed.state.shardMap?.owner(of: ShardID(0)).group == source)
        for id in lost { placed.start(id) }
        try placed.waitForRest()
        try placed.verify(keys: 40)
    }
}
