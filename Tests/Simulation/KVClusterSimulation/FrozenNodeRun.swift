import KVBase
import KVNode
package import KVRequests

/// A follower freezes with its connections open, and an administrator's request arrives in the same instant.
package enum FrozenNodeRun {
    /// A request that is safe only if enough nodes are running.
    package enum Request: Sendable, CaseIterable {
        case stopLeader, stopFollower, removeFollower, replaceFollower, transferToFrozen
    }

    /// The fault that the follower suffers.
    package enum Trouble: Sendable {
        case nothing
        case freezes
        /// The follower has begun a graceful stop.
        case handsOver
        /// The follower is asked to stop at the same moment as the request arrives.
        case isAskedToStop
    }

    package struct Outcome: Sendable {
        /// The error with which the request was refused; nil if it was accepted.
        package let refusal: ServiceError?
        /// The id of the follower that suffered the fault.
        package let troubled: UInt64
    }

    // SENDABLE: the simulator runs in one thread.
    private final class Answer: @unchecked Sendable { var outcome: Outcome? }

    /// - Throws: `SimulationViolation` if no answer comes within `limit` of simulated time.
    package static func run(
        seed: UInt64,
        nodes: Int,
        _ trouble: Trouble,
        _ request: Request,
        within limit: Duration
    ) throws -> Outcome {
        let calm = CalmCluster(seed: seed) { $0.nodes = nodes }
        defer { calm.end() }
        let (leader, troubled) = (try calm.leader(of: .controller).host, try calm.follower())
        guard let follower = calm.cluster.hosts.first(where: { $0.id != leader.id && $0.id != troubled.host.id }),
            let asked = (request == .stopFollower ? follower : leader).node
        else { throw SimulationViolation("coverage", "the run needs three nodes") }
        switch trouble {
        case .nothing: break
        case .freezes: troubled.host.domain?.pause()
        case .handsOver: troubled.node.handOver {}
        case .isAskedToStop:
            troubled.node.onStopRequested = {}
            troubled.node.stopNode(force: false) { _ in }
        }
        let (answer, id) = (Answer(), troubled.host.id)
        let done: @Sendable (ServiceError?) -> Void = { answer.outcome = Outcome(refusal: $0, troubled: id.rawValue) }
        asked.onStopRequested = {}
        switch request {
        case .stopLeader, .stopFollower: asked.stopNode(force: false, completion: done)
        case .removeFollower: asked.change(.remove(follower.id)) { done($0.failure) }
        case .replaceFollower:
            let address = SimulatedCluster.address(follower.id)
            asked.change(.replace(follower.id, by: follower.id, peerAddress: address, isKnownLost: true)) {
                done($0.failure)
            }
        case .transferToFrozen: asked.transferLeadership(of: .controller, to: id) { done($0.failure) }
        }
        calm.world.run(for: limit)
        guard let outcome = answer.outcome else { throw SimulationViolation("liveness", "no answer to \(request)") }
        return outcome
    }
}

extension Result {
    fileprivate var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
}
