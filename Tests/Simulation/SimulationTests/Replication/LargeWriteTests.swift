import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVReplication
import KVRequests
import KVService
import KVTestSupport
import Testing

@Suite struct `writes in parts` {
    private static let value = String(repeating: "x", count: 6_000)

    private static var rename: RequestBatch {
        var batch = RequestBatch()
        Array("a".utf8).withUnsafeBytes { key in Array("b".utf8).withUnsafeBytes { batch.rename(key, to: $0, tag: 0) } }
        batch.makeLastSpanSlots()
        return batch
    }

    private func cluster() throws -> ScriptedCluster {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) {
            ($0.group.atomicLimits.entryBytesMax, $0.group.atomicLimits.partBytes) = (1_000, 100)
        }
        try placed.put("a", Self.value, at: NodeID(1))
        return placed
    }

    @Test(arguments: [3, 10, 30]) func `the leader's death leaves all or nothing`(milliseconds: Int) throws {
        let placed = try cluster()
        let leader = try placed.leader(of: GroupID(1))
        let other = try #require(placed.running.first { $0 != leader })
        let _: Bool = try placed.ask(leader) { node, done in
            node.submit(Self.rename, to: GatheringSink(count: 1) { _ in })
            done(true)
        }
        try placed.run(for: .milliseconds(milliseconds))
        placed.crash(leader)
        try placed.run(for: .seconds(2))
        #expect(try ["a", "b"].compactMap { try placed.get($0, at: other) } == [Self.value])
        _ = try placed.submit(Self.rename, at: other)[0].get()
        placed.start(leader)
        try placed.run(for: .seconds(3))
        #expect(try ["a", "b"].map { try placed.get($0, at: leader, .stale) } == [nil, Self.value])
    }

    @Test(arguments: [0, 10, 30]) func `a shard that moves meanwhile gets all of it`(milliseconds: Int) throws {
        let placed = try cluster()
        let (source, target) = (GroupID(1), GroupID(2))
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.order { $0.changePlacement(.addGroup(like: source), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(2))
        let leader = try placed.leader(of: source)
        let shard = try placed.node(leader).shardLayout.locate(Slot(key: Array("{b}".utf8))).shard
        var batch = RequestBatch()
        for key in ["{b}1", "{b}2"] {
            Array(key.utf8).withUnsafeBytes { key in
                Array(String(repeating: "y", count: 20_000).utf8).withUnsafeBytes { batch.append(key, $0, tag: 0) }
            }
        }
        batch.joinAcrossSlots(from: 0, tag: 0)
        let _: Bool = try placed.ask(leader) { [batch] node, done in
            node.submit(batch, to: GatheringSink(count: 1) { _ in })
            done(true)
        }
        try placed.run(for: .milliseconds(milliseconds))
        try placed.order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
        try placed.wait("the shard has moved") { !placed.state.isMovingShards(source) }
        try placed.run(for: .seconds(3))
        #expect(placed.state.shardMap?.owner(of: shard).group == target)
        for id in placed.running {
            #expect(try ["{b}1", "{b}2"].map { try placed.get($0, at: id, .stale)?.utf8.count } == [20_000, 20_000])
        }
    }

    @Test(.thorough) func `clients see one history if most rounds need parts`() throws {
        let placed = try ScriptedCluster(seed: 2, nodes: 3, spares: 0, usesApplications: true) {
            ($0.group.atomicLimits.entryBytesMax, $0.group.atomicLimits.partBytes) = (60, 40)
        }
        placed.startClients()
        for _ in 0..<2 {
            try placed.run(for: .milliseconds(700))
            let leader = try placed.leader(of: GroupID(1))
            placed.isolate([leader])
            try placed.run(for: .seconds(1))
            placed.crash(leader)
            placed.heal()
            placed.start(leader)
        }
        try placed.run(for: .seconds(1))
        try placed.stopClients()
    }
}
