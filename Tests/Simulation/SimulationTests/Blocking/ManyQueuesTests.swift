import KVBase
import KVController
import KVOperations
import KVReplication
import KVRequests
import KVRouting
import KVService
import KVShard
import Testing

@testable import KVClusterSimulation

/// A client waits for a hundred lists, which belong to two groups.
@Suite struct ManyQueuesTests {
    private let placed: ScriptedCluster
    private let queues = (0..<100).map { JobQueue("{queue-\($0)}") }

    init() throws {
        let placed = try ScriptedCluster(seed: 4, nodes: 3, spares: 0) { $0.placement.divide = .never }
        self.placed = placed
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(2))
        let moving = try #require(placed.state.shardMap).shard(of: Slot(key: Array("{queue-70}".utf8)))
        try placed.order { $0.place(.move(moving, to: GroupID(2)), isDryRun: false, completion: $1) }
        try placed.wait("the shard moves") { placed.state.shardMap?.owner(of: moving).group == GroupID(2) }
        try placed.run(for: .seconds(1))
    }

    private func pop(at id: NodeID, client: UInt64, milliseconds: UInt64 = 1) throws -> [Int]? {
        let claim = ClaimStamp(client: client, sequence: 0)
        let request = BlockingRequest(
            claim: claim,
            sources: queues.map { $0.source() },
            timeoutMilliseconds: milliseconds
        )
        return try placed.ask(id) { $0.block(request, completion: $1) }.get()?.elements
    }

    private func sum(_ figure: (NodeMeasurements) -> UInt64) throws -> UInt64 {
        try placed.running.map { id in figure(try placed.ask(id) { $0.measure(completion: $1) }) }.reduce(0, +)
    }

    @Test func `empty queues are not read one by one`() throws {
        for id in placed.running {
            let before = try sum(\.timings.reads.total)
            #expect(try pop(at: id, client: 1, milliseconds: 200) == nil)
            #expect(try sum(\.timings.reads.total) - before < 20)
        }
    }

    @Test func `every node finds acknowledged pushes, in the order of the keys`() throws {
        var client: UInt64 = 0
        for id in placed.running {
            for number in [99, 70, 40] { _ = try placed.submit(queues[number].push([number]), at: NodeID(1))[0].get() }
            for number in [40, 70, 99] {
                client += 1
                #expect(try pop(at: id, client: client) == [number])
            }
        }
    }

    @Test func `a locked queue does not count as empty until it is unlocked`() throws {
        let slot = Slot(key: Array(queues[70].name.utf8))
        let command = RoundCommand(RoundID(counter: 1), .lock([slot], RowQuery()))
        _ = try placed.submit(command.batch(in: slot), at: placed.leader(of: GroupID(2)))[0].get()
        #expect(try pop(at: NodeID(1), client: 1) == nil)
        #expect(try sum(\.timings.lockWaits.total) > 0)
    }

    @Test func `idle streams are read only once, and again after a change`() throws {
        let streams = (0..<100).map { JobQueue("{queue-\($0)}", .stream) }
        func read(client: UInt64) throws -> OwnedReply? {
            let claim = ClaimStamp(client: client, sequence: 0)
            let request = BlockingRequest(claim: claim, sources: streams.map { $0.source() }, timeoutMilliseconds: 200)
            return try placed.ask(NodeID(1)) { $0.block(request, completion: $1) }.get()
        }
        for stream in streams { _ = try placed.submit(stream.push([]), at: NodeID(1))[0].get() }
        #expect(try read(client: 1) == nil)
        let before = try sum(\.timings.reads.total)
        #expect(try read(client: 2) == nil)
        #expect(try sum(\.timings.reads.total) - before < 20)
        var entry = RequestBatch()
        KeyCommand.collection(.xadd, [streams[40].name, "*", "job", "1"]).append(to: &entry)
        _ = try placed.submit(entry, at: NodeID(1))[0].get()
        #expect(try read(client: 3) != nil)
    }
}
