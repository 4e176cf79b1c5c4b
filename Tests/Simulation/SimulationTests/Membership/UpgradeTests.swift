import KVBase
import KVNode
import KVSimulation
import Testing

@testable import KVClusterSimulation

struct UpgradeTests {
    @Test
    func `the feature level rises when the last node is newer, and an older program then refuses the data by name`()
        throws
    {
        let plain = try ScriptedCluster.plain(seed: 5, isStarted: false)
        func restart(_ id: NodeID, supporting level: UInt32) {
            plain.crash(id, .keepAll)
            plain.configure(id) { ($0.featureLevel, $0.usualFeatureLevel) = (level, level) }
            plain.start(id)
        }
        @discardableResult func settledLevel() throws -> UInt32? {
            // Allow time for an election, and for the leader to learn its peers' feature levels.
            try plain.run(for: .seconds(5))
            try plain.requireReady()
            return plain.runningNodes.map(\.clusterFeatureLevel).max()
        }
        for id in plain.founders { restart(id, supporting: 1) }
        #expect(try settledLevel() == 1)
        for id in plain.founders {
            restart(id, supporting: 2)
            #expect(try settledLevel() == (id == NodeID(3) ? 2 : 1))
        }

        // Use a feature of the new feature level, so that the downgraded node encounters that feature in its data.
        for node in plain.runningNodes { node.addGroup(nil) { _ in } }
        try settledLevel()
        let groupCount = Captured<Int?>(nil)
        try plain.node(NodeID(1)).shards { groupCount.value = try? $0.get().groups.count }
        try plain.run(for: .seconds(1))
        #expect(groupCount.value == 2)

        restart(NodeID(3), supporting: 1)
        let refusal = try #require(plain.refusal(of: NodeID(3)))
        #expect(
            refusal.contains("the cluster uses feature level 2, this version supports 1: run a newer version"),
            "\(refusal)"
        )
    }
}
