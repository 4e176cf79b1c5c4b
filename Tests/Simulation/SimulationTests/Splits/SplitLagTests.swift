import KVAdminModel
import KVBackup
import KVBase
import KVController
import KVNode
import KVReplication
import KVRequests
import KVService
import KVSimulation
import KVTransport
import Testing

@testable import KVClusterSimulation

@Suite struct `nodes that know only part of a split` {
    private let group = GroupID(1)
    private let shard = ShardID(0)

    @Test func `a deposed leader that hears of the split keeps an MSET whole`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) { $0.shardCount = 2 }
        let former = try placed.leader(of: group)
        let node = try placed.node(former)
        placed.pause(former)
        placed.cluster.network.intercepts = { [group] message, from, to in
            if case .raft(group, _) = message { from == former || to == former } else { false }
        }
        try placed.run(for: .seconds(1))
        try placed.splitNow(shard)
        placed.resume(former)
        try placed.wait("the former leader hears of the split") { node.controllerState.shardMap?.shardCount == 3 }
        try #require(node.hostedReplica(of: group)?.isLeader == true)

        let keys = [SplitStage.key(in: 8_192..<Slot.count), SplitStage.key(in: 0..<8_192)]
        var batch = RequestBatch(keys.map { .set($0, to: "new") })
        batch.joinLast(keys.count)
        node.submit(batch, to: CallbackSink { _ in })
        try placed.run(for: .milliseconds(50))
        placed.cluster.network.intercepts = { _, _, _ in false }
        try placed.run(for: .seconds(8))
        #expect(try Set(keys.map { try placed.get($0, at: former) }).count == 1)
    }

    @Test func `a founder restarts with a split shard before it has heard from group 0`() throws {
        var options = SimulationOptions()
        (options.faults, options.nodes) = ([], 3)
        let world = SimulatedWorld(seed: 2)
        let watch = ClusterWatch(world, options)
        let cluster = watch.cluster
        defer { watch.cluster.end() }
        let late = cluster.host(NodeID(3))
        cluster.network.deafUntil[late.id] = [.controller: .max]
        for host in cluster.hosts {
            cluster.configure(host) { $0.shardCount = 1 }
            cluster.start(host)
        }
        world.run(for: .seconds(3))
        cluster.leader(of: group)?.node?.transferLeadership(of: group, to: NodeID(1)) { _ in }
        world.run(for: .seconds(1))
        cluster.leader(of: .controller)?.node?.split(shard, isDryRun: false) { _ in }
        world.run(for: .seconds(3))
        try #require(late.node?.hostedReplica(of: group)?.tablets.count == 2)
        cluster.crash(late, .random)
        cluster.network.deafUntil = [:]
        cluster.start(late)
        world.run(for: .seconds(3))
        #expect(late.node?.isReady == true, "\(late.refusal ?? "")")
    }

    @Test(arguments: [false, true])
    func `a lone survivor's stale backup has each slot once`(missesSplit: Bool) throws {
        let placed = try ScriptedCluster(seed: 3, nodes: 3, spares: 0) { $0.shardCount = 1 }
        try placed.write(keys: 24)
        let survivor = try placed.nodeWithoutLeaders()
        let node = try placed.node(survivor)
        try placed.run(for: .milliseconds(100))
        if missesSplit { placed.deafen(survivor, to: group, for: .seconds(5)) }
        try placed.planSplit(of: shard)
        // If the survivor makes the upper half, the power fails before it has flushed the narrowed lower half.
        try placed.wait("the survivor learns of the split") {
            node.hostedReplica(of: group)?.tablets.count == 2 || node.controllerState.shardMap?.shardCount == 2
        }
        for id in placed.running where id != survivor || !missesSplit { placed.crash(id) }
        placed.start(survivor)
        try placed.run(for: .seconds(1))
        let held = try placed.ask(survivor) { $0.beginBackup(.stale, of: nil, completion: $1) }.get()
        #expect(ShardCoverage([held]).missing == nil && held.groups[0].tablets.count == (missesSplit ? 1 : 2))
    }
}
