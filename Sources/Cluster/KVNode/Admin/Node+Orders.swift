import KVBase
import KVController
import KVReplication
import KVRequests

// Proposes administrators' commands to group 0.

extension Node {
    /// The local replica of group 0, if it leads and has applied all earlier commands.
    /// - Throws: otherwise, naming the leader or the remedy.
    func controllerForOrders(silent: Set<NodeID> = []) throws(ServiceError) -> GroupReplica {
        if let retirement { throw retirement }
        if let loss = controllerLoss(silent: silent) { throw loss }
        guard let group = groups[.controller], group.isLeader else {
            let text = "changes to members, groups and shards must be sent to the leader of group 0"
            throw ServiceError(.notLeader, text, leader: controllerLeader)
        }
        // A new leader's state is current only after the first entry of its term is applied.
        guard controller.state.cluster != nil, group.hasAppliedItsTerm else {
            throw ServiceError(.noLeader, "the leader of group 0 has just been elected; try again")
        }
        // The checks cannot see unapplied commands, and two changes that are each safe can be unsafe together.
        guard group.appliedIndex == group.lastIndex else {
            throw ServiceError(.overloaded, "another command to group 0 is in progress; try again")
        }
        return group
    }

    /// With placement on, waits up to a second until group 0 has applied its log, as `controllerForOrders` requires.
    ///
    /// The driver and the groups' leaders propose commands at any time, and an operator's order must not fail for that.
    func whenControllerIsIdle(_ completion: @escaping @Sendable () -> Void) {
        guard isPlaced else { return completion() }
        wait(until: clock.monotonicNanoseconds + 1_000_000_000) { [self] in
            groups[.controller].map { !$0.isLeader || $0.appliedIndex == $0.lastIndex } ?? true
        } then: {
            completion()
        }
    }

    /// Proposes a command to group 0 and reports the result.
    func order(
        _ command: ControllerCommand,
        _ group: GroupReplica,
        _ completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
        group.proposeControl(
            command.encoded,
            origin: Origin(sink: ControlSink(completion), tag: 0, deadline: deadline)
        )
    }

    var controllerLeader: NodeID? { groups[.controller]?.leaderNode }

    /// Whether this node has a working replica of group 0, and reaches that group's leader.
    var reachesController: Bool { groups[.controller]?.stopReason == nil && controllerLeader.map(isReachable) == true }

    /// Why group 0 cannot accept changes now, as far as this node knows.
    func controllerLoss(silent: Set<NodeID>) -> ServiceError? {
        let (voters, leader) = (voterNodes, controllerLeader)
        let leads = groups[.controller]?.isLeader == true
        let reachable = voters.filter { isReachable($0) && !(leads && silent.contains($0)) }
        guard leads ? reachable.count * 2 <= voters.count : !(leader.map(isReachable) ?? false) else { return nil }
        return ServiceError(
            .noLeader,
            "group 0 has no leader that can accept this change: node \(settings.node) reaches \(reachable.count) of \(voters.count)"
                + " voters\(Self.names(reachable)), a majority is \(voters.count / 2 + 1). Start the other nodes; see 'kvctl status'"
        )
    }
}
