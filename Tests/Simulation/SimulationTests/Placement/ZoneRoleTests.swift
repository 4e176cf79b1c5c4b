import KVAdminModel
import KVBase
import KVClusterSimulation
import KVController
import KVNodeCore
import KVRequests
import KVService
import KVSimulation
import Testing

/// The roles of zones inside real nodes; KVPlacementTests covers the driver's decisions.
@Suite struct ZoneRoleTests {
    private let main = [1, 2, 3].map { NodeID($0) }
    private let far = [4, 5, 6].map { NodeID($0) }

    private func holders(_ cluster: ScriptedCluster) -> [NodeID] {
        cluster.state.dataGroups.flatMap { cluster.state.standbyReplicas(of: $0).map(\.placement.node) }.sorted()
    }

    private func hasVoters(_ cluster: ScriptedCluster, on nodes: [NodeID]) -> Bool {
        cluster.state.groups.keys.allSatisfy { cluster.raftVoters(of: $0) == nodes && !cluster.state.isChanging($0) }
    }

    /// Keeps overwriting 16 keys, which are in all groups, until `isDone` holds; returns the longest wait for a write.
    private func write(to cluster: ScriptedCluster, at node: NodeID, until isDone: () throws -> Bool) throws -> Duration
    {
        var (count, longest) = (0, UInt64(0))
        let end = cluster.world.now + 60_000_000_000
        while try !isDone() {
            try #require(cluster.world.now < end, "the change does not finish")
            let began = cluster.world.now
            try cluster.put("key-\(count % 16)", "\(count)", at: node)
            (count, longest) = (count + 1, max(longest, cluster.world.now - began))
            #expect(cluster.state.groups.keys.allSatisfy { cluster.raftVoters(of: $0).count >= 3 })
            try cluster.run(for: .milliseconds(20))
        }
        for number in max(0, count - 16)..<count {
            #expect(try cluster.get("key-\(number % 16)", at: node) == "\(number)")
        }
        return .nanoseconds(longest)
    }

    @Test func `hosts join the standby under writes, and never vote`() throws {
        let cluster = try ScriptedCluster.withStandby(seed: 1, standbyNodes: 0, spares: 2)
        let traffic = try SteadyTraffic(cluster, at: main, tag: "a")
        for id in far.prefix(2) {
            try cluster.order {
                $0.change(.add(id, peerAddress: ScriptedCluster.address(id), staysLearner: false), completion: $1)
            }
            cluster.start(id)
        }
        try traffic.run(every: .milliseconds(20)) {
            #expect(cluster.state.groups.keys.allSatisfy { cluster.raftVoters(of: $0) == main })
            return holders(cluster) == [far[0], far[0], far[1], far[1]] && hasVoters(cluster, on: main)
        }
        #expect(try traffic.finish() == [])
        let members = try cluster.ask(main[0]) { $0.members(completion: $1) }.get().members
        #expect(members.map(\.role) == ["voter", "voter", "voter", "standby", "standby"])
        cluster.crash(far[0])
        cluster.start(far[0])
        try cluster.checkReplicas()
        let status = try cluster.ask(far[0]) { $0.placement(completion: $1) }.get()
        #expect(status.standbyZones == ["dr"] && status.groups.allSatisfy { $0.standbyNodes.count == 1 })
    }

    @Test func `a host without a zone cannot join a cluster with a standby`() throws {
        let cluster = try ScriptedCluster.withStandby(seed: 2, standbyNodes: 0, spares: 1, groups: 1)
        cluster.configure(far[0]) { $0.zone = "" }
        let id = far[0]
        try cluster.order {
            $0.change(.add(id, peerAddress: ScriptedCluster.address(id), staysLearner: false), completion: $1)
        }
        cluster.start(id)
        try cluster.run(for: .seconds(2))
        let error = #expect(throws: (any Error).self) { try cluster.node(id) }
        #expect("\(String(describing: error))".contains("set node.zone"))
    }

    @Test func `the sites switch and switch back, and a writer never waits for two seconds`() throws {
        let cluster = try ScriptedCluster.withStandby(seed: 3, standbyNodes: 3)
        try cluster.write(keys: 30)
        cluster.separate(far, byRoundTrip: .milliseconds(80))
        for (zones, nodes) in [(Set(["dr"]), far), (Set(["a", "b", "c"]), main)] {
            try cluster.change(.switchSites(to: zones, acceptsFewerReplicas: false))
            let pause = try write(to: cluster, at: main[0]) { hasVoters(cluster, on: nodes) }
            #expect(pause < .seconds(2))
            try cluster.waitForRoles()
            #expect(holders(cluster).count == 4)
        }
        try cluster.verify(keys: 30)
        try cluster.checkReplicas()
    }

    @Test func `a switch survives the crash of group 0's leader, and can be reversed half way`() throws {
        let cluster = try ScriptedCluster.withStandby(seed: 4, standbyNodes: 3, groups: 2)
        try cluster.write(keys: 30)
        cluster.startClients()
        try cluster.change(.switchSites(to: ["dr"], acceptsFewerReplicas: false))
        try cluster.wait("a standby replica votes") { cluster.raftVoters(of: GroupID(1)) != main }
        try cluster.change(.switchSites(to: ["a", "b", "c"], acceptsFewerReplicas: false))
        try cluster.wait("the voters are back") { hasVoters(cluster, on: main) && holders(cluster).count == 2 }
        try cluster.stopClients()
        try cluster.change(.switchSites(to: ["dr"], acceptsFewerReplicas: false))
        let driver = try cluster.leader(of: .controller)
        cluster.crash(driver)
        try cluster.wait("the voters have moved") { hasVoters(cluster, on: far) }
        cluster.start(driver)
        try cluster.waitForRoles()
        try cluster.verify(keys: 30)
        try cluster.checkReplicas()
    }

    @Test func `a shard moves between groups whose standby replicas are on different nodes`() throws {
        let cluster = try ScriptedCluster.withStandby(seed: 5, groups: 2)
        try cluster.write(keys: 40)
        #expect(holders(cluster) == [far[0], far[1]])
        // Otherwise the driver would divide the enlarged group again.
        try cluster.order { $0.changePlacement(.pin(GroupID(2)), isDryRun: false, completion: $1) }
        try cluster.order { $0.place(.move(ShardID(0), to: GroupID(2)), isDryRun: false, completion: $1) }
        try cluster.waitForRoles()
        try cluster.checkReplicas()
    }

    @Test func `a dead standby node is rebuilt, and an absent standby stops no change of the main site`() throws {
        let cluster = try ScriptedCluster.withStandby(seed: 6, spares: 1, groups: 2)
        try cluster.write(keys: 30)
        cluster.crash(far[0])
        _ = try write(to: cluster, at: main[1]) {
            holders(cluster) == [far[1], far[1]] && hasVoters(cluster, on: main)
        }
        cluster.isolate([far[1]])
        cluster.configure(far[2]) { $0.zone = "c" }
        try cluster.add(far[2])
        try cluster.order { $0.change(.remove(NodeID(3)), completion: $1) }
        try cluster.wait("node 3 has left") { cluster.state.nodes[NodeID(3)] == nil }
        try cluster.order { $0.change(.remove(NodeID(4)), completion: $1) }
        try cluster.wait("node 4 has left") { cluster.state.nodes[NodeID(4)] == nil }
        cluster.heal()
        try cluster.waitForRoles()
        try cluster.verify(keys: 30)
        try cluster.checkReplicas()
    }

    @Test func `leaders go to the preferred zone, and return after its node has restarted`() throws {
        let cluster = try ScriptedCluster(seed: 7, nodes: 3, spares: 0) { $0.placement.shardsPerGroup = 4 }
        func leaders() throws -> Set<NodeID> { Set(try cluster.state.groups.keys.map(cluster.leader(of:))) }
        let first = NodeID(1)
        // The preference also overrides an earlier choice by hand.
        let leader = try cluster.leader(of: GroupID(1))
        let other = leader == main[1] ? main[2] : main[1]
        _ = try cluster.ask(leader) { $0.transferLeadership(of: GroupID(1), to: other, completion: $1) }.get()
        try cluster.change(.prefer(["a"]))
        _ = try write(to: cluster, at: main[1]) { try leaders() == [first] }
        cluster.crash(first)
        try cluster.run(for: .seconds(2))
        cluster.start(first)
        try cluster.run(for: .seconds(5))
        #expect(try !leaders().contains(first))
        try cluster.waitForRoles()
        #expect(try leaders() == [first])
    }
}
