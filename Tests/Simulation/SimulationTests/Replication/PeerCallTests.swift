import KVBase
import KVClusterSimulation
import KVRequests
import KVTransport
import Testing

@testable import KVNode
@testable import KVNodeCore
@testable import KVRouting

@Suite struct `calls between nodes` {
    private static let count = ShardQuery(scan: nil, consistency: .stale, shards: [ShardID(0), ShardID(999)]).encoded

    private let placed: ScriptedCluster
    private let peer = NodeID(2)

    init() throws { placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) }

    /// Makes a peer call from node 1 with a timeout of one second.
    ///
    /// After 400 ms, the `meanwhile` closure runs on node 1.
    private func call(
        _ payload: [UInt8] = count,
        meanwhile: @escaping @Sendable (Node) -> Void = { _ in }
    ) throws -> (result: Result<[UInt8], ServiceError>, tenths: UInt64) {
        let start = placed.world.now
        let result = try placed.ask(NodeID(1)) { node, done in
            node.core.calls.call(peer, .shardQuery, payload, timeoutNanoseconds: 1_000_000_000, completion: done)
            _ = node.core.home.schedule(afterNanoseconds: 400_000_000) { meanwhile(node) }
        }
        return (result, (placed.world.now - start) / 100_000_000)
    }

    @Test func `a damaged question is refused, and an unknown shard is left out`() throws {
        let error = #expect(throws: ServiceError.self) { try call([9]).result.get() }
        #expect(error?.code == .internalError)
        #expect(try ShardFindings(decoding: call().result.get()).shards == [ShardID(0)])
    }

    @Test func `a call ends when its peer has been silent for the timeout or disconnects`() throws {
        placed.pause(peer)
        #expect(try call().tenths == 10)
        let extended = try call { node in
            for id in node.core.calls.openCalls.ids(to: peer) {
                node.core.calls.receive(PeerCall(.pending, id: id, topic: 2, payload: []), from: peer)
            }
        }
        #expect(extended.tenths == 14)
        #expect(try call { $0.peerDisconnected(peer, closedByPeer: true) }.tenths == 4)
    }
}
