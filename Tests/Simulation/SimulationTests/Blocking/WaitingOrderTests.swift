import KVBase
import KVClusterSimulation
import KVController
import KVRequests
import KVRouting
import Synchronization
import Testing

/// Six clients block one after the other at three nodes, in a cluster without faults.
final class WaitingOrderTests: Sendable {
    private static let clients = Array(0..<6)
    private let served = Mutex<[Int: [Int]]>([:])

    private func block(_ placed: ScriptedCluster, _ sources: (_ client: Int) -> [BlockingRequest.Source]) throws {
        for client in Self.clients {
            // Give later clients lower ids, so that the test fails if clients are served in id order.
            let claim = ClaimStamp(client: UInt64(100 - client), sequence: 0)
            let request = BlockingRequest(claim: claim, sources: sources(client), timeoutMilliseconds: nil)
            try placed.node(NodeID(UInt64(1 + client % 3))).block(request) { [self] result in
                served.withLock { $0[client] = (try? result.get())?.elements ?? [] }
            }
            try placed.run(for: .milliseconds(20))
        }
        try placed.run(for: .milliseconds(300))
    }

    /// Pushes six elements in three batches, and checks that each batch wakes the clients that have waited longest.
    private func expectOrder(_ placed: ScriptedCluster, _ queue: JobQueue) throws {
        for part in [0..<1, 1..<2, 2..<6] {
            _ = try placed.submit(queue.push(Array(part)), at: NodeID(2))[0].get()
            try placed.run(for: .milliseconds(50))
            let served = served.withLock { $0 }
            #expect(served.keys.sorted() == Array(0..<part.upperBound))
            #expect(served.values.joined().sorted() == Array(0..<part.upperBound))
        }
    }

    @Test(arguments: [ValueType.list, .sortedSet, .stream])
    func `the client that has waited longest is served first`(type: ValueType) throws {
        let (placed, queue) = (try ScriptedCluster(seed: 1, nodes: 3, spares: 0), JobQueue("{q}", type))
        // This creates the stream's group.
        if type == .stream { _ = try placed.submit(queue.push([]), at: NodeID(1))[0].get() }
        try block(placed) { _ in [queue.source()] }
        try expectOrder(placed, queue)
        #expect(served.withLock { $0 } == Dictionary(uniqueKeysWithValues: Self.clients.map { ($0, [$0]) }))
    }

    @Test func `clients that move, and clients with several keys, wait in the same queue`() throws {
        let (placed, queue) = (try ScriptedCluster(seed: 2, nodes: 3, spares: 0), JobQueue("{q}"))
        try block(placed) {
            $0 % 2 == 0 ? [JobQueue("{other}").source(), queue.source()] : [queue.source(movingTo: JobQueue("{done}"))]
        }
        try expectOrder(placed, queue)
    }

    @Test func `clients keep their order when the leader changes and when their waits are renewed`() throws {
        let (placed, queue) = (try ScriptedCluster(seed: 3, nodes: 3, spares: 0), JobQueue("{q}"))
        try block(placed) { _ in [queue.source()] }
        _ = try placed.ask(placed.leader(of: GroupID(1))) {
            $0.transferLeadership(of: GroupID(1), to: nil, completion: $1)
        }
        .get()
        try placed.run(for: .seconds(62))
        try expectOrder(placed, queue)
    }

    @Test func `a push directly after a change of leader is divided in the clients' order`() throws {
        let (placed, queue) = (try ScriptedCluster(seed: 3, nodes: 3, spares: 0), JobQueue("{q}"))
        try block(placed) { _ in [queue.source()] }
        _ = try placed.ask(placed.leader(of: GroupID(1))) {
            $0.transferLeadership(of: GroupID(1), to: nil, completion: $1)
        }
        .get()
        _ = try placed.submit(queue.push(Self.clients), at: NodeID(2))[0].get()
        try placed.run(for: .seconds(1))
        #expect(served.withLock { $0 } == Dictionary(uniqueKeysWithValues: Self.clients.map { ($0, [$0]) }))
    }

    @Test func `clients keep their order when their key moves to another group than their other key`() throws {
        let placed = try ScriptedCluster(seed: 4, nodes: 3, spares: 0) { $0.placement.divide = .never }
        let map = try #require(placed.state.shardMap)
        func shard(_ queue: JobQueue) -> ShardID { map.shard(of: Slot(key: Array(queue.name.utf8))) }
        let queue = JobQueue("{q}")
        let other = try #require((0..<9).map { JobQueue("{other-\($0)}") }.first { shard($0) != shard(queue) })
        try block(placed) { ($0 % 2 == 0 ? [] : [other.source()]) + [queue.source()] }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(2))
        let moving = shard(queue)
        try placed.order { $0.place(.move(moving, to: GroupID(2)), isDryRun: false, completion: $1) }
        try placed.wait("the shard moves") { placed.state.shardMap?.owner(of: moving).group == GroupID(2) }
        try placed.run(for: .seconds(1))
        try expectOrder(placed, queue)
    }
}
