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

    @Test(arguments: [1, 3], [true, false])
    func `a new cluster starts at the newest feature level`(nodes: Int, isPlaced: Bool) throws {
        let state = try found(nodes: nodes) {
            $0.placement.replicas = isPlaced ? .auto : .all
        }
        #expect(state.featureLevel == 14 && (state.placement != nil) == isPlaced)
    }

    @Test func `the oldest founder and the setting limit the feature level, down to the floor`() throws {
        #expect(try found(nodes: 3) { $0.featureLevel = 15 }.featureLevel == 15)
        #expect(try found(nodes: 3) { if $0.node != NodeID(2) { $0.featureLevel = 15 } }.featureLevel == 14)
        #expect(try found(nodes: 3) { ($0.featureLevel, $0.foundingFeatureLevel) = (15, 9) }.featureLevel == 14)
    }
}
