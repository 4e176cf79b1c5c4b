import KVBase
import KVClusterSimulation
import KVNode
import KVSimulation
import KVStorage
import Testing

@testable import KVReplication

/// Tests that an intact replica outlasts a disk error, even if no other replica can send a snapshot.
struct PassingDiskErrorTests {
    private static let group = GroupID(1)
    private static let keys = 24
    private let placed: ScriptedCluster
    private let leader: NodeID
    private let followers: [NodeID]

    init() throws {
        placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0, expectsDiskErrors: true)
        try placed.write(keys: Self.keys)
        leader = try placed.leader(of: Self.group)
        followers = placed.running.filter { [leader] in $0 != leader }
    }

    private func replica(_ id: NodeID) throws -> GroupReplica {
        try #require(try placed.node(id).hostedReplica(of: Self.group))
    }

    private func perform(at id: NodeID, _ body: @escaping @Sendable (GroupReplica) -> Void) throws {
        let _: Bool = try placed.ask(id) { node, done in
            node.hostedReplica(of: Self.group).map(body)
            done(true)
        }
    }

    private func flush(_ id: NodeID) throws {
        try perform(at: id) { $0.flush(through: $0.appliedIndex) }
        try placed.run(for: .milliseconds(100))
    }

    /// Fails the manifests of the nodes' tablets until their replicas are quarantined.
    private func failManifests(at ids: [NodeID]) throws {
        try placed.put("key", "first", at: leader)
        try placed.run(for: .milliseconds(200))
        for id in ids {
            let disk = placed.disk(of: id)
            disk.observer = { [unowned disk] number, _, path in
                if path.contains("groups/1/"), path.contains("/MANIFEST-") { disk.faults.failAt = number }
            }
            try flush(id)
        }
        // If the leader cannot apply the write, the outcome is unknown.
        try? placed.put("key", "second", at: leader)
        let replicas = try ids.map(replica)
        try placed.wait("the replicas are quarantined") { replicas.allSatisfy(\.isQuarantined) }
        for id in ids { placed.disk(of: id).observer = nil }
    }

    private func damageLeader() throws {
        try flush(leader)
        let disk = placed.disk(of: leader)
        for path in disk.allFiles() where path.contains("groups/1/") && path.hasSuffix(".sst") {
            disk.flipBit(8 * 60, of: path)
        }
    }

    private func expectRecovery() throws {
        let replicas = try placed.running.map(replica)
        try placed.wait("all quarantines end", seconds: 30) { !replicas.contains(where: \.isQuarantined) }
        try placed.waitForRest()
        try placed.verify(keys: Self.keys)
        #expect(try placed.get("key", at: leader) == "second")
    }

    @Test func `a group recovers after the manifests of all its replicas have failed`() throws {
        try failManifests(at: placed.running)
        try expectRecovery()
    }

    @Test func `a damaged leader serves until a quarantined follower can rebuild it`() throws {
        let damaged = try replica(leader)
        try damageLeader()
        try failManifests(at: followers)
        try placed.run(for: .seconds(3))
        try placed.put("other", "value", at: leader)
        try placed.wait("the leader is rebuilt", seconds: 30) { damaged.counters.rebuilds == 1 }
        try expectRecovery()
    }

    @Test func `a replica that is also found damaged stays in quarantine`() throws {
        try failManifests(at: placed.running)
        placed.isolate([followers[0]])
        try perform(at: followers[0]) { $0.quarantine("a test says so") }
        try placed.run(for: .seconds(12))
        #expect(try replica(followers[0]).isQuarantined)
    }
}
