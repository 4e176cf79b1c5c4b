import KVAdminModel
import KVBase
import KVController
import KVNode
import KVNodeCore
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

// No way out of the standby may take the only copy of a shard along.

extension TakeoverTests {
    /// Leaves the first node without a replica in group 0's view, but with the only copy of half of the shards.
    private func strandShards() throws {
        let (source, target) = (try group(on: standby[0]), try group(on: standby[1]))
        cluster.slowTransfers(to: standby[1], .seconds(600))
        while state.shardMap?.shards(of: source).isEmpty == false { try move(firstShardOf: source, to: target) }
        try cluster.order { $0.changePlacement(.removeGroup(source), isDryRun: false, completion: $1) }
        try cluster.run(for: .seconds(2))
    }

    func remove(_ node: NodeID) throws { try cluster.order { $0.change(.remove(node), completion: $1) } }

    func explanations() throws -> String {
        try cluster.order { $0.placement(completion: $1) }.waiting.map(\.text).joined(separator: "\n")
    }

    @Test func `a standby node with the only copy of a shard is not removed`() throws {
        let (source, target) = (try group(on: standby[0]), try group(on: standby[1]))
        cluster.deafen(standby[1], to: target, for: .seconds(600))
        try move(firstShardOf: source, to: target)
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try remove(standby[0])
        try cluster.run(for: .seconds(30))
        #expect(cluster.state.nodes[standby[0]]?.isLeaving == true)
        cluster.deafen(standby[1], to: target, for: .zero)
        try cluster.wait("the node leaves") { cluster.state.nodes[standby[0]] == nil }
    }

    @Test(arguments: [0, 45], [false, true])
    func `a standby node is not removed while a removed group has the only copy there`(
        outageSeconds: Int,
        restartsMainSite: Bool
    ) throws {
        try strandShards()
        try remove(standby[0])
        try cluster.run(for: .seconds(4))
        #expect(try explanations().contains("node 4 may have the standby's only copy of a shard"))
        cluster.isolate(standby)
        if restartsMainSite { for id in main { cluster.restart(id) } }
        try cluster.run(for: .seconds(outageSeconds))
        cluster.heal()
        try cluster.run(for: .seconds(4))
        try takeOver()
        try cluster.verify(keys: 40)
    }

    @Test func `a standby node is not removed if it was cut off before its shards moved`() throws {
        cluster.isolate(standby)
        try strandShards()
        try remove(standby[0])
        try cluster.run(for: .seconds(45))
        #expect(try explanations().contains("node 4 does not answer"))
        cluster.heal()
        try cluster.run(for: .seconds(4))
        try takeOver()
        try cluster.verify(keys: 40)
    }

    @Test(arguments: [0, 45])
    func `a node with the only copy of a shard stays in the standby if it restarts in another zone`(
        downSeconds: Int
    ) throws {
        try strandShards()
        cluster.lose([standby[0]])
        try cluster.run(for: .seconds(downSeconds))
        cluster.cluster.settings[standby[0]]?.zone = "elsewhere"
        cluster.start(standby[0])
        try cluster.run(for: .seconds(10))
        #expect(state.isStandby(standby[0]))
        try takeOver()
        try cluster.verify(keys: 40)
    }

    private func refusal(of change: MemberChange) throws -> String {
        do { try cluster.order { $0.change(change, completion: $1) } } catch let error as ServiceError {
            return error.message
        }
        return ""
    }

    @Test func `an exchange of the standby's only host does not end the standby if the new host fails`() throws {
        let (test, old, added) = (try Self(standby: [standby[0]], spares: 1), standby[0], NodeID(5))
        let cluster = test.cluster
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        #expect(
            try test.refusal(of: .add(added, peerAddress: ScriptedCluster.address(added), staysLearner: false)) == ""
        )
        #expect(try test.refusal(of: .remove(old)).contains("node 5 has not joined yet"))
        cluster.slowTransfers(to: added, .seconds(600))
        cluster.start(added)
        try cluster.wait("the host joins") { test.state.nodes[added]?.incarnation != nil }
        for group in test.state.dataGroups { cluster.deafen(added, to: group, for: .seconds(600)) }
        try cluster.run(for: .seconds(1))
        try test.remove(old)
        cluster.lose([added])
        try cluster.run(for: .seconds(5))
        #expect(try test.refusal(of: .remove(added)).contains("delete its data on node 4"))
    }

    @Test func `a failed replacement in the standby is cancelled, and not replaced`() throws {
        let (test, old, added) = (try Self(standby: [standby[0]], spares: 1), standby[0], NodeID(5))
        let cluster = test.cluster
        #expect(try test.refusal(of: .replace(old, by: added, peerAddress: ScriptedCluster.address(added))) == "")
        for group in test.state.dataGroups { cluster.deafen(added, to: group, for: .seconds(600)) }
        cluster.start(added)
        try cluster.wait("the host joins") { test.state.nodes[old]?.isLeaving == true }
        try cluster.run(for: .seconds(1))
        cluster.lose([added])
        let next = MemberChange.replace(added, by: NodeID(6), peerAddress: ScriptedCluster.address(NodeID(6)))
        #expect(try test.refusal(of: next).contains("still replacing node 4"))
        try test.remove(added)
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try cluster.wait("the host leaves") { test.state.nodes[added] == nil }
        try cluster.wait("the standby is consistent") { test.status(at: old)?.isConsistent == true }
    }

    @Test(arguments: [false, true])
    func `a standby node that reboots while it is being removed keeps its replicas`(restartsMainSite: Bool) throws {
        cluster.deafen(standby[1], to: try group(on: standby[0]), for: .seconds(600))
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try remove(standby[0])
        cluster.lose([standby[0]])
        if restartsMainSite { for id in main { cluster.restart(id) } }
        try cluster.run(for: .seconds(5))
        try remove(standby[0])
        try cluster.run(for: .seconds(45))
        cluster.start(standby[0])
        try cluster.run(for: .seconds(3))
        try takeOver()
        try cluster.verify(keys: 40)
    }

    @Test func `a dead standby node is given up while another one answers`() throws {
        try strandShards()
        cluster.lose([standby[0]])
        try cluster.run(for: .seconds(3))
        try remove(standby[0])
        try cluster.run(for: .seconds(20))
        #expect(state.nodes[standby[0]] != nil)
        try cluster.wait("the node leaves", seconds: 20) { state.nodes[standby[0]] == nil }
    }

    @Test(arguments: [true, false]) func `a standby is given up by removing all its nodes`(isRunning: Bool) throws {
        if !isRunning { cluster.lose(standby) }
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        for id in standby {
            try cluster.run(for: .seconds(2))
            try remove(id)
        }
        try cluster.wait("the nodes leave") { state.standbyNodes.isEmpty }
    }
}
