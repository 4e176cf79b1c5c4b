import KVBase
import KVRequests
import KVService
import Testing

@testable import KVNode

struct RouterTests {
    private let bench: ComponentBench
    private let router: Router
    private let reply = Captured<OwnedReply, ServiceError>()

    init() throws {
        bench = try ComponentBench()
        router = bench.makeRouter()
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
        _ = bench.peers.noteDisconnected(NodeID(2))
        router.failProxies(to: NodeID(2))
        elect(NodeID(3), term: 2)
        #expect(bench.transport.sent.map(\.node) == [NodeID(2), NodeID(3)])
        #expect(reply.error == nil)
    }

    @Test(arguments: [(900, false), (1_100, true)])
    func `a request fails after a second without a leader`(milliseconds: Int, hasFailed: Bool) {
        bench.run(for: .milliseconds(milliseconds))
        router.expireRequests(at: bench.context.clock.monotonicNanoseconds)
        #expect(reply.error?.code == (hasFailed ? .noLeader : nil))
    }
}
