import KVBase
import KVController
import KVPlacement
import KVRequests
import KVService
import Testing

@Suite struct OrderTests {
    /// Group 1 is on nodes 1, 2 and 3; nodes 4, 7, 8, 9 and 10 are in the zone of node 1.
    private func cluster() throws -> ModelCluster {
        var cluster = try ModelCluster("abcabcaaaa", shards: 1)
        cluster.settle()
        return cluster
    }

    private func move(to node: UInt64, from source: UInt64 = 1) -> ParsedPlacementChange {
        .move(GroupID(1), from: NodeID(source), to: NodeID(node))
    }

    @Test(arguments: [
        (1, "already has a replica on node 1"), (5, "already in zone b, on node 2"), (7, "node 7 holds 0 B of 1.0 GiB"),
        (8, "is leaving"), (9, "does not answer"), (10, "is being drained"), (99, "is not a member"),
    ])
    func `a move to a wrong node is refused with the reason`(target: UInt64, reason: String) throws {
        var cluster = try cluster()
        cluster[7].capacityBytes = gibibyte
        cluster.apply(.nodeRemoved(NodeID(8)))
        cluster.down = [NodeID(9)]
        try cluster.order(.drain(NodeID(10)))
        let error = try #require(throws: ServiceError.self) { try cluster.order(move(to: target)) }
        #expect(error.message.contains(reason))
        #expect(error.code == (target == 99 ? .notFound : .conflict))
    }

    @Test(arguments: [
        ("abca", 2, true), ("abca", 1, false), ("abcd", 2, false), ("aaaa", 2, false), ("----", 2, false),
    ])
    func `a preview says if the loss of a zone becomes fatal`(zones: String, node: UInt64, warns: Bool) throws {
        let cluster = try ModelCluster.settled(zones)
        let commands = try cluster.situation.commands(for: .drain(NodeID(node)))
        let notes = cluster.driver.forecast(cluster.situation, after: commands).notes
        #expect(notes.contains { $0.contains("no longer survive the loss of zone") } == warns)
    }

    @Test func `a second order for a group is refused, unless it is the same`() throws {
        var cluster = try cluster()
        for _ in 0..<2 { try cluster.order(move(to: 4)) }
        let error = try #require(throws: ServiceError.self) { try cluster.order(move(to: 5, from: 2)) }
        #expect(error.message.contains("still getting a replica on node 4"))
    }

    @Test func `a group that was moved by hand stays until it is unpinned`() throws {
        var cluster = try ModelCluster("abcabc", shards: 2)
        cluster.settle()
        try cluster.order(.pin(GroupID(2)))
        try cluster.order(move(to: 4))
        cluster.settle()
        #expect(cluster.replicaCounts == [0, 1, 1, 2, 1, 1])
        #expect(cluster.explanations.contains("pins win over bytes"))
        try cluster.order(.unpin(GroupID(1)))
        cluster.settle()
        #expect(Set(cluster.replicaCounts) == [1])
    }

    @Test func `a refusal names a full disk`() throws {
        var cluster = try ModelCluster.settled("----")
        for node: UInt64 in 1...3 { cluster[node].capacityBytes = 1 }
        cluster.observe()
        let reason = try #require(cluster.situation.refusalOfEmptying(NodeID(4), isRemoval: true))
        #expect(reason.contains("has no free space") && !reason.contains("of 1 B"))
    }

    @Test func `a node is not removed if the others have no room`() throws {
        var cluster = try ModelCluster.settled("----")
        for node: UInt64 in 1...4 { cluster[node].capacityBytes = 50 * gibibyte }
        cluster.observe()
        let reason = try #require(cluster.situation.refusalOfEmptying(NodeID(4), isRemoval: true))
        #expect(reason.contains("36.0 GiB in 18 groups") && reason.contains("holds 44.0 GiB of 50.0 GiB"))
    }

    @Test func `a drain never lowers the number of replicas`() throws {
        var cluster = try ModelCluster.settled("----")
        try cluster.order(.drain(NodeID(1)))
        #expect(throws: ServiceError.self) { try cluster.order(.drain(NodeID(2))) }
        cluster.settle()
        #expect(cluster.replicaCounts == [0, 24, 24, 24])
        try cluster.order(.cancelDrain(NodeID(1)))
        cluster.settle()
        #expect(Set(cluster.replicaCounts) == [18])
    }

    @Test func `a paused driver begins nothing, and its plan comes true after the pause`() throws {
        var cluster = try ModelCluster("---", shards: 16)
        try cluster.order(.pause)
        cluster.add("---")
        for _ in 0..<5 { cluster.cycle() }
        #expect(cluster.steps.isEmpty && cluster.status.groups.count == 1)
        #expect(cluster.explanations.contains("kvctl placement resume"))
        let plan = cluster.driver.forecast(cluster.situation)
        try cluster.order(.resume)
        cluster.settle()
        #expect(plan.bytes == 24 * gibibyte && cluster.sentBytes == plan.bytes)
    }

    @Test(arguments: [(1, 3), (3, 3), (4, 4), (5, 5), (7, 5)])
    func `turning placement on keeps the number of replicas, at most five`(nodes: Int, replicas: Int) throws {
        let cluster = try ModelCluster(String(repeating: "-", count: nodes), replicas: nil)
        #expect(try cluster.situation.commands(for: .turnOn(replicas: nil)) == [.placementOn(replicas: replicas)])
    }
}
