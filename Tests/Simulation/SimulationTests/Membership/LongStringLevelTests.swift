import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVNodeCore
import KVRequests
import KVService
import Testing

@Suite struct `the feature level of long strings` {
    /// A cluster that an earlier release has founded.
    private func upgraded(nodes: Int, _ configure: (inout NodeSettings) -> Void = { _ in }) throws -> ScriptedCluster {
        try ScriptedCluster(seed: 1, nodes: nodes, spares: 0) {
            $0.foundingFeatureLevel = 11
            configure(&$0)
        }
    }

    private func write(
        _ placed: ScriptedCluster,
        _ fill: (inout RequestBatch, UnsafeRawBufferPointer) -> Void
    ) throws
        -> Result<OwnedReply, ServiceError>
    {
        var batch = RequestBatch()
        batch.strings = try placed.node(NodeID(1)).stringPolicy
        Array("k".utf8).withUnsafeBytes { fill(&batch, $0) }
        return try placed.submit(batch, at: NodeID(1))[0]
    }

    @Test func `an operator raises it once all members support it`() throws {
        let placed = try upgraded(nodes: 3) { if $0.node == NodeID(2) { $0.featureLevel = 12 } }
        let refusal = #expect(throws: ServiceError.self) { try placed.order { $0.finishUpgrade(completion: $1) } }
        #expect(refusal?.message.hasPrefix("node 2 runs a version") == true && placed.state.featureLevel == 11)
        placed.crash(NodeID(2))
        placed.configure(NodeID(2)) { $0.featureLevel = 14 }
        placed.start(NodeID(2))
        try placed.run(for: .seconds(3))
        #expect(try placed.order { $0.finishUpgrade(completion: $1) })
        #expect(try !placed.order { $0.finishUpgrade(completion: $1) } && placed.state.featureLevel == 14)
    }

    @Test(arguments: [nil, 16 << 20])
    func `an APPEND beyond 16 MiB raises it, unless the limit forbids that length`(limit: Int?) throws {
        let placed = try upgraded(nodes: 1) { $0.limits = RequestLimits(valueBytesMax: limit) }
        let one = [UInt8(1)]
        let filled = try write(placed) { batch, key in
            one.withUnsafeBytes { batch.setRange(key, at: 16 << 20 - 1, $0, tag: 0) }
        }
        #expect(try filled.get().integer == 16 << 20 && placed.state.featureLevel == 11)
        func append() throws -> Int64? {
            try? write(placed) { batch, key in one.withUnsafeBytes { batch.append(key, $0, tag: 0) } }.get().integer
        }
        #expect(try append() == nil)
        try placed.run(for: .seconds(1))
        #expect(placed.state.featureLevel == (limit == nil ? 13 : 11))
        #expect(try append() == (limit == nil ? 16 << 20 + 1 : nil))
    }
}
