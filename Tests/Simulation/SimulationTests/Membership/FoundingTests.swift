import KVBase
import KVClusterSimulation
import KVController
import KVNodeCore
import KVRequests
import Testing

/// Tests whether a new cluster starts with placement enabled.
struct FoundingTests {
    private func found(nodes: Int, _ configure: (inout NodeSettings) -> Void) throws -> ControllerState {
        let placed = try ScriptedCluster(seed: 1, nodes: nodes, waitsForRest: false, configure: configure)
        try placed.wait("the cluster is initialized") { placed.state.cluster != nil }
        return placed.state
    }

    @Test(arguments: [(1, 3), (4, 3), (5, 5)])
    func `the number of founders decides the number of replicas`(nodes: Int, replicas: Int) throws {
        #expect(try found(nodes: nodes) { $0.placement.replicas = .auto }.placement?.replicas == replicas)
    }

    @Test func `one founder of an earlier release keeps placement off`() throws {
        let state = try found(nodes: 3) { if $0.node == NodeID(2) { $0.featureLevel = 2 } }
        #expect(state.placement == nil && state.featureLevel == 1)
    }
}
