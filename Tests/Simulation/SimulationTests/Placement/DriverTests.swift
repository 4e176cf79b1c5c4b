import KVAdminModel
import KVBase
import KVClusterSimulation
import KVController
import KVOperations
import KVReplication
import KVRequests
import KVService
import KVStorage
import KVTestSupport
import Testing

/// The placement driver inside real nodes; KVPlacementTests covers its decisions.
@Suite struct DriverTests {
    private func status(_ cluster: ScriptedCluster, at node: NodeID? = nil) throws -> ClusterPlacement {
        try cluster.ask(node ?? cluster.running[0]) { $0.placement(completion: $1) }.get()
    }

    /// Asks for the status until it says that the driver is at rest.
    private func rest(_ cluster: ScriptedCluster, seconds: Int = 20) throws -> ClusterPlacement {
        for _ in 0..<(2 * seconds) where try !status(cluster).isAtRest { try cluster.run(for: .milliseconds(500)) }
        let last = try status(cluster)
        try #require(last.isAtRest, "\(last.steps.map(\.text) + last.waiting.map(\.text))")
        return last
    }

    @discardableResult
    private func change(
        _ cluster: ScriptedCluster,
        _ change: ParsedPlacementChange,
        isDryRun: Bool = false
    ) throws -> PlacementPlan {
        try cluster.order { $0.changePlacement(change, isDryRun: isDryRun, completion: $1) }
    }

    private func measure(_ cluster: ScriptedCluster, _ node: NodeID) throws -> NodeMeasurements {
        try cluster.ask(node) { $0.measure(completion: $1) }
    }

    @Test func `24 groups on six nodes are even within seconds, and every node says so`() throws {
        let cluster = try ScriptedCluster(seed: 1, nodes: 6, waitsForRest: false) {
            $0.shardCount = 48
            $0.placement.shardsPerGroup = 2
        }
        try cluster.run(for: .seconds(1))
        let settled = try rest(cluster, seconds: 10)
        #expect(settled.nodes.map { [$0.replicas, $0.leaders] } == Array(repeating: [12, 4], count: 6))
        #expect(settled.controllers.count == 5)
        for node in cluster.running {
            #expect(try status(cluster, at: node).groups.map(\.nodes) == settled.groups.map(\.nodes))
        }
    }

    @Test func `turning placement on sends no data, and a dry run changes nothing`() throws {
        let cluster = try ScriptedCluster(seed: 2, nodes: 5) { $0.placement.replicas = .all }
        try cluster.write(keys: 50)
        let plan = try change(cluster, .turnOn(replicas: 3), isDryRun: true)
        #expect([plan.lossesSurvivedBefore, plan.lossesSurvivedAfter] == [2, 1])
        #expect(try change(cluster, .turnOn(replicas: 3)).isChanged)
        #expect(try Set(rest(cluster).groups.map(\.nodes.count)) == [3])
        #expect(try !change(cluster, .turnOn(replicas: nil)).isChanged)
        for node in cluster.running { #expect(try measure(cluster, node).snapshotBytes.sent == 0) }
        try cluster.verify(keys: 50)
    }

    @Test func `a pause outlives the driver's node, whose replicas are repaired after the pause`() throws {
        let cluster = try ScriptedCluster(seed: 3, nodes: 4) { $0.placement.shardsPerGroup = 4 }
        try cluster.write(keys: 50)
        try change(cluster, .pause)
        let dead = try cluster.leader(of: .controller)
        cluster.crash(dead)
        try cluster.run(for: .seconds(9))
        #expect(try measure(cluster, cluster.leader(of: .controller)).alarms.contains(.underReplicated))
        try change(cluster, .resume)
        #expect(try rest(cluster).groups.allSatisfy { $0.nodes == cluster.running.map(\.description) })
        try cluster.run(for: .seconds(1))
        #expect(try !measure(cluster, cluster.leader(of: .controller)).alarms.contains(.underReplicated))
        try cluster.verify(keys: 50)
    }

    @Test func `a slow move goes on, and is cancelled when its target dies`() throws {
        let cluster = try ScriptedCluster(seed: 4, nodes: 3) { $0.placement.divide = .never }
        try cluster.write(keys: 400, valueBytes: 1_000)
        let target = NodeID(4)
        try cluster.add(target)
        _ = try rest(cluster)
        cluster.slowTransfers(to: target, .seconds(1))
        try change(cluster, .move(GroupID(1), from: NodeID(1), to: target))
        try cluster.run(for: .seconds(8))
        #expect(try status(cluster).steps.map(\.to) == [target.description])
        cluster.crash(target)
        #expect(try rest(cluster).groups.map(\.nodes) == [cluster.running.map(\.description)])
        try cluster.verify(keys: 400)
    }

    @Test func `a write over several slots keeps the group whole until the operator agrees`() throws {
        let cluster = try ScriptedCluster(seed: 5, nodes: 3) { $0.placement.divide = .ask }
        var batch = RequestBatch()
        for key: UInt8 in [0, 1] {
            [key].withUnsafeBytes { batch.put($0, $0, tag: UInt64(key), joinsPrevious: key > 0) }
        }
        _ = try cluster.submit(batch, at: NodeID(2))
        try cluster.add(NodeID(4))
        #expect(try rest(cluster).waiting.map(\.isBlocked) == [true])
        #expect(try cluster.ask(NodeID(3)) { $0.members(completion: $1) }.get().notes.count == 1)
        try change(cluster, .agreeToDivide)
        #expect(try rest(cluster).nodes.allSatisfy { $0.replicas > 0 })
    }

    @Test func `shards that are too few are split under load, until the nodes are even`() throws {
        let cluster = try ScriptedCluster(seed: 7, nodes: 3) {
            ($0.shardCount, $0.zone, $0.placement.splitBytes, $0.placement.divide) = (1, "", 8 << 30, .auto)
        }
        try cluster.write(keys: 50)
        cluster.startClients()
        try cluster.add(NodeID(4))
        #expect(try rest(cluster).nodes.map { [$0.replicas, $0.leaders] } == Array(repeating: [3, 1], count: 4))
        try cluster.stopClients()
        try cluster.verify(keys: 50)
        try cluster.checkReplicas()
    }

    @Test(.thorough) func `a default cluster grows to twelve even nodes within a minute`() throws {
        let cluster = try ScriptedCluster(seed: 8, nodes: 3, spares: 9) {
            ($0.shardCount, $0.zone, $0.placement.splitBytes) = (16, "", 8 << 30)
            $0.placement.restAfterMoveNanoseconds = PlacementSettings().restAfterMoveNanoseconds
        }
        try cluster.write(keys: 100)
        for node: UInt64 in 4...12 { try cluster.add(NodeID(node)) }
        #expect(try Set(rest(cluster, seconds: 60).nodes.map(\.replicas)) == [8])
        try cluster.verify(keys: 100)
    }

    @Test(.thorough) func `two busy groups get different leaders`() throws {
        // Reads that followers serve put no load on a leader.
        let cluster = try ScriptedCluster(seed: 9, nodes: 3) {
            ($0.placement.shardsPerGroup, $0.group.followerReads) = (2, false)
        }
        let map = try #require(cluster.state.shardMap)
        let led = try Dictionary(grouping: cluster.state.dataGroups, by: cluster.leader)
        let busy = try #require(led.values.first { $0.count == 2 })
        var batch = RequestBatch()
        for number in 0..<1_500 {
            Array("key-\(number)".utf8).withUnsafeBytes { key in
                guard busy.contains(map.owner(of: map.shard(of: Slot(key: key))).group) else { return }
                batch.get(key, tag: UInt64(batch.items.count), consistency: .linearizable)
            }
        }
        for second in 0..<80 {
            _ = try cluster.submit(batch, at: cluster.running[second % 3])
            try cluster.run(for: .seconds(1))
        }
        #expect(try Set(busy.map(cluster.leader)).count == 2)
    }

    @Test(arguments: [PlacementSettings.Replicas.three, .all])
    func `an operator's split needs room and finished cleaning at a follower`(
        replicas: PlacementSettings.Replicas
    ) throws {
        let cluster = try ScriptedCluster(seed: 10, nodes: 3) { ($0.shardCount, $0.placement.replicas) = (1, replicas) }
        func split() throws {
            try cluster.wait(for: cluster.order { $0.split(ShardID(0), isDryRun: false, completion: $1) })
        }
        func refusal() -> String { #expect(throws: ServiceError.self) { try split() }?.message ?? "" }
        try cluster.write(keys: 50)
        let leaders = try [GroupID.controller, GroupID(1)].map(cluster.leader)
        let id = try #require(cluster.running.first { !leaders.contains($0) })
        var small = PlacementSettings()
        small.capacityBytes = 100
        try cluster.ask(id) { [small] node, done in done(node.setPlacementSettings(small)) }
        #expect(refusal().hasPrefix("node \(id) needs"))
        try cluster.ask(id) { node, done in done(node.setPlacementSettings(PlacementSettings())) }
        // Holding a storage snapshot from before the split keeps the follower from cleaning up after the split.
        try withExtendedLifetime(cluster.node(id).hostedReplica(of: GroupID(1))?.tablets.first?.tablet.snapshot()) {
            try split()
            try cluster.run(for: .seconds(3))
            #expect(refusal().contains("left on node \(id); try again"))
        }
        try cluster.run(for: .seconds(3))
        try split()
    }

    @Test func `a leader that an operator chose stays`() throws {
        let cluster = try ScriptedCluster(seed: 6, nodes: 3) { $0.placement.shardsPerGroup = 2 }
        _ = try cluster.ask(NodeID(1)) { $0.transferLeadership(of: nil, to: nil, completion: $1) }.get()
        try cluster.run(for: .seconds(7))
        #expect(try rest(cluster).nodes[0].leaders == 0)
    }
}
