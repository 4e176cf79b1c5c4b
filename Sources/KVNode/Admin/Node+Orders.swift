import KVBase
import KVController
import KVReplication
import KVService

// Proposes administrators' commands to group 0.

extension Node {
    /// Group 0's replica here, which leads and sees all that was ordered before.
    /// - Throws: where that is not so, with who leads or what to do.
    func controllerForOrders(silent: Set<NodeID> = []) throws(ServiceError) -> GroupReplica {
        if let retirement { throw retirement }
        if let loss = controllerLoss(silent: silent) { throw loss }
        guard let group = groups[.controller], group.isLeader else {
            let text = "changes of members, groups and shards go to the leader of group 0"
            throw ServiceError(.notLeader, text, leader: controllerLeader)
        }
        // Its state is not all applied before its term's first entry is.
        guard controller.state.cluster != nil, group.hasAppliedItsTerm else {
            throw ServiceError(.noLeader, "the leader of group 0 has just been elected; try again")
        }
        // What is on its way is not in what is seen yet, and two changes at once could each be right and both together wrong.
        guard group.appliedIndex == group.lastIndex else {
            throw ServiceError(.overloaded, "another command to group 0 is on its way; try again")
        }
        return group
    }

    /// Proposes a command to group 0 and says what became of it.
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

    /// Why nobody can take changes now, as far as this node sees; nil where somebody may.
    func controllerLoss(silent: Set<NodeID>) -> ServiceError? {
        let (voters, leader) = (voterNodes, controllerLeader)
        let leads = groups[.controller]?.isLeader == true
        let reachable = voters.filter { isReachable($0) && !(leads && silent.contains($0)) }
        guard leads ? reachable.count * 2 <= voters.count : !(leader.map(isReachable) ?? false) else { return nil }
        return ServiceError(
            .noLeader,
            "group 0 has no leader that could take this: node \(settings.node) reaches \(reachable.count) of \(voters.count)"
                + " voters\(Self.names(reachable)), a majority is \(voters.count / 2 + 1). Start the others; see 'kvctl status'"
        )
    }
}
