import KVBase
import KVController
import KVReplication
package import KVRequests
package import KVService

// The leader of group 0 checks a membership change and logs it as the desired state. Node+Reconciling carries it out.

extension Node: AdminService {
    package func change(
        _ change: MemberChange,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        onHome { [self] in
            guard case .replace(let node, let new, _, isKnownLost: false) = change, new == node, isAway(node) else {
                return checkAndCarryOut(change, completion)
            }
            // The host may have been started a moment ago, and calls again within a second. Only the leader notes
            // such calls, so any other node would wait in vain and use up the caller's time.
            wait(until: clock.monotonicNanoseconds + Self.callNanosecondsMax) { [self] in
                hasNewIncarnation(node) || !isAway(node) || groups[.controller]?.isLeader != true
            } then: { [self] in
                checkAndCarryOut(change, completion)
            }
        }
    }

    /// The longest pause between two join requests of a host.
    private static let callNanosecondsMax: UInt64 = 4_000_000_000
    /// Long enough for an election and a few moves, and shorter than kvctl's timeout.
    private static let shardMovesNanosecondsMax: UInt64 = 3_000_000_000

    private func checkAndCarryOut(
        _ change: MemberChange,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        guard groups[.controller]?.isLeader == true else { return callRollAndCarryOut(change, completion) }
        afterShardMoves(blocking: change) { [self] in
            refreshReports { [self] in callRollAndCarryOut(change, completion) }
        }
    }

    /// Waits a bounded time for shard moves that would get a change refused, and keeps the driver from starting more.
    private func afterShardMoves(blocking change: MemberChange, _ next: @escaping @Sendable () -> Void) {
        let node: NodeID
        switch change {
        case .promote(let id), .replace(let id, _, _, _): node = id
        case .add, .remove: return next()
        }
        guard controller.state.refusalWhileShardsMove(on: node) != nil else { return next() }
        let deadline = clock.monotonicNanoseconds + Self.shardMovesNanosecondsMax
        placing.pace.pause(until: deadline + Self.shardMovesNanosecondsMax)
        wait(until: deadline) { [self] in
            controller.state.refusalWhileShardsMove(on: node) == nil || groups[.controller]?.isLeader != true
        } then: {
            next()
        }
    }

    private func callRollAndCarryOut(
        _ change: MemberChange,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        callRoll { [self] silent in
            // A follower only names the leader.
            guard groups[.controller]?.isLeader == true else { return true }
            return controllerLoss(silent: silent) == nil
                && (isAlreadyDone(change) || refusal(of: change, silent: silent) == nil)
        } then: { [self] silent in
            whenControllerIsIdle { [self] in carryOut(change, silent: silent, completion) }
        }
    }

    private func carryOut(
        _ change: MemberChange,
        silent: Set<NodeID>,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        let group: GroupReplica
        do throws(ServiceError) { group = try controllerForOrders(silent: silent) } catch {
            return completion(.failure(error))
        }
        if isAlreadyDone(change) { return completion(.success(false)) }
        if let refusal = refusal(of: change, silent: silent) { return completion(.failure(refusal)) }
        let command: ControllerCommand =
            switch change {
            case .add(let node, let address, let staysLearner):
                .nodeAdded(node, isVoter: !staysLearner, addresses: ["peer": address])
            case .promote(let node): .nodePromoted(node)
            case .remove(let node): .nodeRemoved(node)
            case .replace(let old, let new, let address, _):
                .nodeReplaced(old, by: new, addresses: ["peer": address])
            }
        log.notice("changing the membership", metadata: ["change": "\(change)"])
        order(command, group) { completion($0.map { .failure($0) } ?? .success(true)) }
    }
}
