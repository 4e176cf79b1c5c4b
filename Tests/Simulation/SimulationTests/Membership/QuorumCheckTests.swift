import KVBase
import KVNode
import KVRequests
import Testing

@testable import KVClusterSimulation

/// Quorum checks count only the nodes that answer after the request has arrived.
struct QuorumCheckTests {
    /// A request that is safe only if enough nodes are running.
    enum Request: Sendable, CaseIterable {
        case stopLeader, stopFollower, removeFollower, replaceFollower, transferToFrozen
    }

    enum Trouble: Sendable {
        case nothing
        case freezes
        /// The follower has begun a graceful stop.
        case handsOver
        /// The follower is asked to stop at the same moment as the request arrives.
        case isAskedToStop
    }

    @Test(arguments: [Trouble.freezes, .handsOver, .isAskedToStop], Request.allCases)
    func `a request that needs a node that just froze or is stopping is refused`(
        trouble: Trouble,
        request: Request
    ) throws {
        let plain = try ScriptedCluster.plain(seed: 3)
        let troubled = try plain.follower()
        let error = try #require(try refusal(of: request, in: plain, after: trouble, within: .seconds(3)))
        #expect(error.code == .conflict)
        #expect(error.message.contains("node \(troubled.rawValue) does not answer"))
    }

    @Test(arguments: Request.allCases)
    func `a healthy cluster accepts the request promptly`(request: Request) throws {
        let plain = try ScriptedCluster.plain(seed: 3)
        #expect(try refusal(of: request, in: plain, after: .nothing, within: .milliseconds(300)) == nil)
    }

    @Test(arguments: [Request.stopLeader, .stopFollower, .removeFollower, .replaceFollower])
    func `a frozen node that the majority does not need delays nothing`(request: Request) throws {
        let plain = try ScriptedCluster.plain(seed: 3) { $0.nodes = 5 }
        #expect(try refusal(of: request, in: plain, after: .freezes, within: .milliseconds(300)) == nil)
    }

    /// Troubles the first follower and sends the request in the same instant; returns nil if it is accepted.
    private func refusal(
        of request: Request,
        in plain: ScriptedCluster,
        after trouble: Trouble,
        within limit: Duration
    ) throws -> ServiceError? {
        let (leader, troubled) = (try plain.leader(of: .controller), try plain.follower())
        let follower = try #require(plain.running.first { $0 != leader && $0 != troubled })
        let asked = try plain.node(request == .stopFollower ? follower : leader)
        switch trouble {
        case .nothing: break
        case .freezes: plain.pause(troubled)
        case .handsOver: try plain.node(troubled).handOver {}
        case .isAskedToStop:
            let node = try plain.node(troubled)
            node.onStopRequested = {}
            node.stopNode(force: false) { _ in }
        }
        let answers = Captured<[ServiceError?]>([])
        let done: @Sendable (ServiceError?) -> Void = { answers.value.append($0) }
        asked.onStopRequested = {}
        switch request {
        case .stopLeader, .stopFollower: asked.stopNode(force: false, completion: done)
        case .removeFollower: asked.change(.remove(follower)) { done($0.failure) }
        case .replaceFollower:
            let address = ScriptedCluster.address(follower)
            asked.change(.replace(follower, by: follower, peerAddress: address, isKnownLost: true)) { done($0.failure) }
        case .transferToFrozen: asked.transferLeadership(of: .controller, to: troubled) { done($0.failure) }
        }
        try plain.run(for: limit)
        try #require(answers.value.count == 1, "\(request) must have one answer")
        return answers.value[0]
    }
}

extension Result {
    fileprivate var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
}
