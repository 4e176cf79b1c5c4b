import KVClusterSimulation
import Testing

/// Quorum checks count only the nodes that answer after the request has arrived.
struct QuorumCheckTests {
    @Test(arguments: [FrozenNodeRun.Trouble.freezes, .handsOver, .isAskedToStop], FrozenNodeRun.Request.allCases)
    func `a request that needs a node that just froze or is stopping is refused`(
        trouble: FrozenNodeRun.Trouble,
        request: FrozenNodeRun.Request
    ) throws {
        let outcome = try FrozenNodeRun.run(seed: 3, nodes: 3, trouble, request, within: .seconds(3))
        let refusal = try #require(outcome.refusal)
        #expect(refusal.code == .conflict)
        #expect(refusal.message.contains("node \(outcome.troubled) does not answer"))
    }

    @Test(arguments: FrozenNodeRun.Request.allCases)
    func `a healthy cluster accepts the request promptly`(request: FrozenNodeRun.Request) throws {
        #expect(try FrozenNodeRun.run(seed: 3, nodes: 3, .nothing, request, within: .milliseconds(300)).refusal == nil)
    }

    @Test(arguments: [FrozenNodeRun.Request.stopLeader, .stopFollower, .removeFollower, .replaceFollower])
    func `a frozen node that the majority does not need delays nothing`(request: FrozenNodeRun.Request) throws {
        #expect(try FrozenNodeRun.run(seed: 3, nodes: 5, .freezes, request, within: .milliseconds(300)).refusal == nil)
    }
}
