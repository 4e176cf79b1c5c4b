import KVAdminModel
import KVBase
import KVNode
import KVOperations
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

struct InconsistentStandbyTests {
    @Test func `the plan alone does not start a recovery from an inconsistent standby`() throws {
        let cluster = try ScriptedCluster.withStandby(seed: 1, standbyNodes: 1, groups: 2)
        let node = NodeID(4)
        try cluster.write(keys: 4)
        try cluster.run(for: .seconds(3))
        cluster.lose([1, 2, 3].map { NodeID($0) })
        // A node without its record has a doubt.
        cluster.crash(node)
        try cluster.disk(of: node).remove("data/standby")
        cluster.start(node)
        try cluster.run(for: .seconds(1))
        let preview = try cluster.previewRecovery(at: node)
        try #require(preview.stage == .preview && preview.standbyInconsistency != nil, "\(preview)")
        let error = #expect(throws: ServiceError.self) {
            try cluster.callRecovery(at: node, accepting: preview.plan, .init(needsConsistency: true))
        }
        #expect(
            error?.message.contains("acceptInconsistent") == true && !cluster.disk(of: node).exists("data/RECOVERY")
        )
        #expect(try cluster.finishRecovery(preview, at: [node]).stage == .serving)
        try cluster.verify(keys: 4)
    }
}
