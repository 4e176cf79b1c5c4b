import KVBase
import KVReplication
import KVRequests
import KVService
import KVTransport
import Testing

@testable import KVRouting

struct RouterTests {
    private let bench: ComponentBench
    private let router: Router
    private let reply = Captured<OwnedReply, ServiceError>()

    init() throws {
        bench = try ComponentBench()
        router = bench.router
        var batch = RequestBatch()
        Array("key".utf8).withUnsafeBytes { batch.get($0, tag: 0) }
        router.submit(batch, to: GatheringSink(count: 1) { [reply] in reply.take($0[0]) })
        bench.run()
    }

    private func elect(_ node: NodeID, term: Term) {
        bench.elect(node, term: term)
        router.retryWaiting()
        router.sendForwarded()
        bench.run()
    }

    @Test func `a read waits for a leader, and goes to the next one if the connection is lost`() {
        #expect(bench.transport.sent.isEmpty)
        elect(NodeID(2), term: 1)
        _ = bench.core.peers.noteDisconnected(NodeID(2))
        router.failProxies(to: NodeID(2))
        elect(NodeID(3), term: 2)
        #expect(bench.transport.sent.map(\.node) == [NodeID(2), NodeID(3)])
        #expect(reply.error == nil)
    }

    @Test(arguments: [(900, false), (1_100, true)])
    func `a request fails after a second without a leader`(milliseconds: Int, hasFailed: Bool) {
        bench.run(for: .milliseconds(milliseconds))
        router.expireRequests(at: bench.core.clock.monotonicNanoseconds)
        #expect(reply.error?.code == (hasFailed ? .noLeader : nil))
    }
}

struct OrderedReadsTests {
    /// Notes the tag of each reply, and the index that the test has put into its version.
    ///
    /// SENDABLE: a simulated world has one thread.
    private final class Connection: ReplySink, @unchecked Sendable {
        var seen: [[UInt64]] = []
        var keepsReadsInOrder: Bool { true }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) { seen.append([tag, reply.version]) }
    }

    private let bench: ComponentBench
    private let router: Router
    private let connection = Connection()

    init() throws {
        bench = try ComponentBench()
        router = bench.router
        bench.elect(NodeID(2))
        var batch = RequestBatch()
        for tag: UInt64 in 0..<4 { Array("key".utf8).withUnsafeBytes { batch.get($0, tag: tag) } }
        router.submit(batch, to: connection)
    }

    /// Answers reads of the newest forwarded batch as the leader would; each pair is a read and the index that it saw.
    private func answer(_ reads: (read: UInt64, index: LogIndex)...) {
        bench.run()
        router.sendForwarded()
        bench.run()
        var payload: [UInt8] = []
        for (read, index) in reads {
            ProxyFormat.append(ReadPosition(group: GroupID(1), index: index), to: &payload)
            ProxyFormat.append(Reply(.found, version: index), tag: read, to: &payload)
        }
        for case (_, .requests(let requests)) in bench.transport.sent.suffix(1) {
            router.receive(ProxiedReplies(id: requests.id, payload: payload), from: NodeID(2))
        }
    }

    @Test func `replies that arrive early wait for their turn`() {
        answer((2, 6), (1, 5), (0, 5), (3, 6))
        #expect(connection.seen == [[0, 5], [1, 5], [2, 6], [3, 6]])
        #expect(router.repeatedReads == 0)
    }

    @Test func `reads that saw an older state than a late read run again`() {
        answer((0, 5), (2, 5), (3, 5), (1, 7))
        #expect(connection.seen == [[0, 5], [1, 7]])
        answer((0, 8), (1, 8))
        #expect(connection.seen == [[0, 5], [1, 7], [2, 8], [3, 8]])
    }

    @Test func `after an early setback the reads are repeated a few at a time`() {
        answer((1, 5), (0, 7), (2, 5), (3, 5))
        answer((0, 8))
        answer((0, 9), (1, 9))
        #expect(connection.seen == [[0, 7], [1, 8], [2, 9], [3, 9]])
    }
}
