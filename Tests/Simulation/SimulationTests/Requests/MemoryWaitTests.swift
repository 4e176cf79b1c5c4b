import KVBase
import KVClusterSimulation
import KVNode
import KVRequests
import Testing

@Suite struct `a node without memory for replies` {
    // SENDABLE: the simulator has one thread.
    private final class Client: ReplySink, @unchecked Sendable {
        var lengths: [UInt64: Int] = [:]

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            #expect(reply.error == nil && lengths[tag] == nil)
            lengths[tag] = reply.value?.count ?? Int(reply.integer)
        }
    }

    private func cluster() throws -> ScriptedCluster {
        try ScriptedCluster(seed: 1, nodes: 3, spares: 0) {
            ($0.replyBytesMax, $0.touchedBytesMax) = (1 << 20, 1 << 20)
        }
    }

    @Test(arguments: [false, true])
    func `serves small requests, and lets large ones wait beyond their timeout`(isForwarded: Bool) throws {
        let placed = try cluster()
        let leader = try placed.leader(of: GroupID(1))
        let id = try #require(placed.running.first { ($0 != leader) == isForwarded })
        let (node, client) = (try placed.node(id), Client())
        let budget = try #require(node.replyBudget)
        try placed.put("large", String(repeating: "x", count: 100_000), at: id)
        var batch = RequestBatch()
        Array("large".utf8).withUnsafeBytes { for tag in UInt64(0)..<62 { batch.get($0, tag: tag) } }
        batch.joinLast(2)
        Array("grown".utf8).withUnsafeBytes {
            batch.setRange($0, at: 100_000, $0, tag: 62)
            batch.append($0, $0, tag: 63)
        }
        let taken = ReplyCharge(2 << 20, to: budget)
        node.submit(batch, to: client)
        try placed.run(for: .seconds(6))
        try placed.put("small", "1", at: id)
        #expect(try placed.get("small", at: id) == "1")
        #expect(client.lengths.isEmpty && budget.waitingCount == 62)
        if isForwarded { placed.crash(leader) }
        try placed.run(for: .seconds(1))
        taken.end()
        try placed.wait("all replies") { client.lengths.count == 64 }
        #expect((0..<64).map { client.lengths[$0] } == Array(repeating: 100_000, count: 62) + [100_005, 100_010])
        #expect(budget.bytes == 0)
    }

    @Test func `refuses a write that could never fit, and names the setting`() throws {
        let placed = try cluster()
        var batch = RequestBatch()
        Array("k".utf8).withUnsafeBytes { batch.setRange($0, at: 2 << 20, $0, tag: 0) }
        let error = #expect(throws: ServiceError.self) { try placed.submit(batch, at: NodeID(1))[0].get() }
        #expect(error?.message.contains("memory.limit") == true)
        #expect(try placed.get("k", at: NodeID(1)) == nil)
    }
}
