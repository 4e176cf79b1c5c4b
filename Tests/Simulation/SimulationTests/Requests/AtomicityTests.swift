import KVBase
import KVClusterSimulation
import KVNode
import KVRequests
import KVService
import KVTestSupport
import Testing

@Suite struct `requests of several parts` {
    @Test(arguments: AtomicityRun.Scenario.allCases)
    func `are atomic at their limits`(scenario: AtomicityRun.Scenario) throws {
        var options = SimulationOptions()
        options.checksAtomicity = true
        _ = try Simulation.run(seed: UInt64(scenario.rawValue), options)
    }

    @Test(
        .thorough,
        arguments: zip(
            [PlantedBug.joinsFullEntry, .partsWaitApart, .readsKeysApart],
            [AtomicityRun.Scenario.fullEntry, .lateLeader, .concurrentReads]
        )
    )
    func `are torn by a planted bug`(bug: PlantedBug, scenario: AtomicityRun.Scenario) {
        var options = SimulationOptions()
        bug.plant(in: &options)
        let violation = #expect(throws: SimulationViolation.self) {
            for seed in stride(from: scenario.rawValue, to: 20, by: AtomicityRun.Scenario.allCases.count) {
                _ = try Simulation.run(seed: UInt64(seed), options)
            }
        }
        #expect(violation?.invariant.hasSuffix(bug == .readsKeysApart ? "one state" : "not at all") == true)
    }

    private func joinedGets(_ keys: [String]) -> RequestBatch {
        var batch = RequestBatch()
        for (tag, key) in keys.enumerated() { Array(key.utf8).withUnsafeBytes { batch.get($0, tag: UInt64(tag)) } }
        batch.joinLast(keys.count)
        return batch
    }

    @Test func `keep their snapshot while a long answer is sent in parts`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0)
        let leader = try placed.leader(of: GroupID(1))
        let follower = try #require(placed.running.first { $0 != leader })
        try placed.put("large", String(repeating: "x", count: 100_000), at: leader)
        let reads = joinedGets(["n"] + Array(repeating: "large", count: 200) + ["n"])
        var write = RequestBatch()
        Array("n".utf8).withUnsafeBytes { write.increment($0, by: 1, tag: 0) }
        let node = try placed.node(leader)
        for step in UInt64(0)..<100 {
            placed.world.after(step * 300_000) { [write] in node.submit(write, to: GatheringSink(count: 1) { _ in }) }
        }
        try placed.run(for: .milliseconds(10))
        let values = try placed.submit(reads, at: follower).map { try $0.get().value }
        #expect(values[0] == values[201] && values[1...200].allSatisfy { $0?.count == 100_000 })
    }

    @Test func `are read from several groups while a shard moves`() throws {
        let placed = try ScriptedCluster(seed: 2, nodes: 3, spares: 0) { $0.placement.shardsPerGroup = 4 }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        let keys = (0..<16).map { "key\($0)" }
        for key in keys { try placed.put(key, key, at: NodeID(1)) }
        let (shard, group) = try placed.node(NodeID(1)).shardLayout.locate(Slot(key: Array(keys[15].utf8)))
        let target = try #require(placed.state.groups.keys.sorted().last { $0 != group })
        try placed.order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
        repeat {
            for id in placed.running {
                let values = try placed.submit(joinedGets(keys), at: id).map { try $0.get().value }
                #expect(values == keys.map { Array($0.utf8) })
            }
        } while placed.state.isMovingShards(group)
    }
}
