import KVBase
import KVClusterSimulation
import KVNode
import KVRequests
import KVRouting
import Synchronization
import Testing

final class CutOffWaitTests: Sendable {
    private let results = Mutex<[UInt64: Result<OwnedReply?, ServiceError>]>([:])

    private func block(_ client: UInt64, on queue: JobQueue, at node: Node, _ placed: ScriptedCluster) throws {
        let claim = ClaimStamp(client: client, sequence: 0)
        node.block(BlockingRequest(claim: claim, sources: [queue.source()], timeoutMilliseconds: nil)) {
            [self] result in
            results.withLock { $0[client] = result }
        }
        try placed.run(for: .milliseconds(400))
    }

    private func elements(of client: UInt64) throws(ServiceError) -> [Int]? {
        try results.withLock { $0[client] }?.get()?.elements
    }

    private func follower(_ placed: ScriptedCluster) throws -> NodeID {
        NodeID(try placed.leader(of: GroupID(1)).rawValue % 3 + 1)
    }

    @Test(arguments: [true, false])
    func `only the client of the node that is cut off is told, and no job is lost`(cutsLeader: Bool) throws {
        let (placed, queue) = (try ScriptedCluster(seed: 1, nodes: 3, spares: 0), JobQueue("{q}"))
        let ids = [try placed.leader(of: GroupID(1)), try follower(placed)]
        let (lost, kept) = cutsLeader ? (ids[0], ids[1]) : (ids[1], ids[0])
        try block(1, on: queue, at: placed.node(lost), placed)
        try block(2, on: queue, at: placed.node(kept), placed)
        let isDisturbed = Atomic(false)
        try placed.node(kept).messageHub?.cutOffObservers.add { isDisturbed.store(true, ordering: .relaxed) }
        placed.isolate([lost])
        if cutsLeader { try placed.run(for: .seconds(3)) }
        _ = try placed.submit(queue.push([7]), at: kept)[0].get()
        try placed.run(for: .seconds(cutsLeader ? 2 : 5))
        #expect(throws: ServiceError.self) { try self.elements(of: 1) }
        #expect(try placed.node(lost).isCutOff)
        placed.heal()
        try placed.run(for: .seconds(5))
        #expect(try elements(of: 2) == [7])
        let wasDisturbed = isDisturbed.load(ordering: .relaxed)
        #expect(try !placed.node(lost).isCutOff && !wasDisturbed)
    }

    @Test(arguments: [ValueType.list, .sortedSet])
    func `an element on its way to a dismissed client goes back to its place`(type: ValueType) throws {
        let (placed, queue) = (try ScriptedCluster(seed: 2, nodes: 3, spares: 0), JobQueue("{q}", type))
        let (leader, id) = (try placed.leader(of: GroupID(1)), try follower(placed))
        let (node, denied) = (try placed.node(id), ServiceError(.permissionDenied, "revoked"))
        try block(1, on: queue, at: node, placed)
        placed.pause(id)
        node.dismiss(ClaimStamp(client: 1, sequence: 0), because: denied)
        _ = try placed.submit(queue.push([1, 2]), at: leader)[0].get()
        try placed.run(for: .milliseconds(50))
        placed.resume(id)
        try placed.run(for: .seconds(1))
        #expect(throws: denied) { try self.elements(of: 1) }
        for client: UInt64 in 2...4 { try block(client, on: queue, at: node, placed) }
        #expect(try [2, 3, 4].map(elements) == [[1], [2], nil])
    }
}
