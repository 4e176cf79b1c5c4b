import KVBase
import KVController
import KVNode
import KVNodeCore
import KVReplication
import KVRequests
import KVTransport
import Testing

@testable import KVClusterSimulation

/// Takes values of 20,000 bytes with GETDEL through another node; the leader has room for two replies.
struct WriteReplyTests {
    private let stage: AnswerStage
    private let keys = (0..<8).map { "key\($0)" }

    init() throws {
        stage = try AnswerStage(shareBytes: 30_000)
        try stage.store(keys)
    }

    /// Starts a client that takes some keys, and then sets the key `after`.
    private func take(_ range: Range<Int>, isReading: Bool = true, at id: NodeID? = nil) -> AnswerStage.Client {
        var batch = RequestBatch()
        for (tag, key) in zip(UInt64(0)..., keys[range]) {
            key.withBytes { batch.delete($0, tag: tag, flags: .returnPrevious) }
        }
        KeyCommand.set("after", to: "\(range.lowerBound)").append(to: &batch, tag: UInt64(range.count))
        let client = AnswerStage.Client(range.lowerBound)
        stage.placed.tell(id ?? stage.outsider) { [batch] node in
            node.submit(batch, to: client)
            if !isReading { client.countMax = 0 }
        }
        return client
    }

    private func expectValues(_ count: Int, at client: AnswerStage.Client) throws {
        client.countMax = .max
        try stage.placed.wait("the client has its replies") { client.count == count + 1 }
        let wholeCount = client.values.values.count { $0 == AnswerStage.value }
        #expect(wholeCount == count && client.errors == [])
    }

    @Test(arguments: [false, true], [false, true])
    func `writes wait for room, and every value arrives`(hasReplica: Bool, hasNotices: Bool) throws {
        if !hasNotices { stage.dropNotices() }
        let clients = keys.indices.map { take($0..<$0 + 1, at: hasReplica ? stage.follower : nil) }
        for client in clients { try expectValues(1, at: client) }
        #expect(try stage.counts(at: stage.leader).delayed > 0)
        try stage.expectNoneOpen()
    }

    @Test func `a slow client delays only its own writes, in order and beyond their timeout`() throws {
        let slow = take(0..<4, isReading: false)
        try stage.placed.run(for: .seconds(6))
        #expect(try stage.placed.get("after", at: stage.leader) == nil)
        try expectValues(4, at: take(4..<8))
        try expectValues(4, at: slow)
        #expect(try stage.placed.get("after", at: stage.leader) == "0")
    }

    @Test func `a slow client with underestimated replies does not stop another`() throws {
        var batch = RequestBatch()
        for tag in stride(from: UInt64(0), to: 6, by: 2) {
            "new".withBytes { key in
                AnswerStage.value.withUnsafeBytes { batch.put(key, $0, tag: tag) }
                batch.delete(key, tag: tag + 1, flags: .returnPrevious)
            }
        }
        let slow = AnswerStage.Client(0)
        stage.placed.tell(stage.outsider) { [batch] node in
            node.submit(batch, to: slow)
            slow.countMax = 0
        }
        try stage.placed.run(for: .seconds(1))
        try #require(try stage.counts(at: stage.leader).bytes > 30_000)
        try expectValues(1, at: take(4..<5))
    }

    @Test func `kept replies and waiting writes survive a transfer of leadership`() throws {
        let slow = take(0..<4, isReading: false)
        try stage.placed.run(for: .seconds(6))
        try stage.placed.lead(AnswerStage.group, at: stage.follower)
        try stage.placed.run(for: .seconds(3))
        try expectValues(4, at: slow)
        try stage.expectNoneOpen()
    }

    @Test func `a leader that is removed stays a member until its replies are fetched`() throws {
        let (placed, leader) = (stage.placed, stage.leader)
        let slow = take(0..<4, isReading: false)
        try placed.run(for: .seconds(1))
        try placed.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try placed.order { $0.change(.remove(leader), completion: $1) }
        try placed.wait("the replica has moved") {
            placed.state.groups[AnswerStage.group]?.values.contains { $0.node == leader } == false
        }
        try placed.run(for: .seconds(6))
        #expect(placed.state.nodes[leader] != nil)
        try expectValues(4, at: slow)
        try placed.wait("the node has left") { placed.state.nodes[leader] == nil }
    }

    @Test func `a leader that stops cleanly waits until its replies are fetched`() throws {
        let slow = take(0..<1, isReading: false)
        try stage.placed.run(for: .seconds(1))
        stage.placed.tell(stage.leader) { node in node.handOver { node.stop {} } }
        try stage.placed.run(for: .seconds(4))
        try expectValues(1, at: slow)
    }

    @Test func `a write that finds no room for a whole lease is refused without effect`() throws {
        let slow = [take(0..<1, isReading: false), take(1..<2, isReading: false)]
        try stage.placed.run(for: .seconds(1))
        let late = take(2..<3)
        try stage.placed.run(for: .seconds(10))
        #expect(late.errors == [.overloaded, .overloaded])
        #expect(try stage.placed.get(keys[2], at: stage.leader) != nil)
        for client in slow { try expectValues(1, at: client) }
    }

    @Test func `a lost last part is fetched again`() throws {
        stage.placed.hold { held in
            guard case .call(let call) = held.message, call.topic == PeerTopic.messagePart.rawValue else {
                return false
            }
            return (100..<8_000).contains(call.payload.count)
        }
        let client = take(0..<1)
        try stage.placed.wait("the last part is lost") { !stage.placed.held.isEmpty }
        stage.placed.release { _ in false }
        try expectValues(1, at: client)
    }

    @Test func `a failed node leaves neither replies nor waiting writes behind`() throws {
        _ = take(0..<4, isReading: false)
        try stage.placed.run(for: .seconds(1))
        stage.placed.crash(stage.outsider)
        try stage.placed.run(for: .seconds(6))
        try stage.expectNoneOpen()
        #expect(try stage.placed.get(keys[1], at: stage.leader) != nil)
    }
}
