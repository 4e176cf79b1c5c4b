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

    @Test(arguments: [1, 3], [true, false])
    func `a new cluster starts at the newest feature level`(nodes: Int, isPlaced: Bool) throws {
        let state = try found(nodes: nodes) {
            ($0.placement.replicas, $0.foundingFeatureLevel) = (isPlaced ? .auto : .all, PeerProtocol.featureLevel)
        }
        #expect(state.featureLevel == 14 && (state.placement != nil) == isPlaced)
    }

    @Test func `the oldest founder and the setting limit the feature level`() throws {
        #expect(try found(nodes: 3) { if $0.node == NodeID(2) { $0.featureLevel = 11 } }.featureLevel == 11)
        #expect(try found(nodes: 3) { $0.foundingFeatureLevel = 9 }.featureLevel == 9)
        #expect(try found(nodes: 3) { $0.foundingFeatureLevel = 1 }.featureLevel == 3)
    }
}
