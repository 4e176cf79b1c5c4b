package import KVBase
package import KVController
import KVEnvironment
package import KVReplication
package import KVRequests

/// Proposes commands to group 0, for administrators and for the leaders of other groups.
///
/// SENDABLE: touched on the home scheduler only.
package final class ControllerClient: @unchecked Sendable {
    let settings: NodeSettings
    let clock: any Clock
    private let controller: ControllerStateMachine
    private let groups: HostedGroups
    let lifecycle: Lifecycle
    let cluster: ClusterDirectory
    private let leaders: LeaderDirectory
    let calls: PeerCalls

    private var sentFacts = RepeatFilter()
    private var proposedFacts = RepeatFilter()

    init(
        _ context: NodeContext,
        _ controller: ControllerStateMachine,
        _ groups: HostedGroups,
        _ lifecycle: Lifecycle,
        _ cluster: ClusterDirectory,
        _ leaders: LeaderDirectory,
        _ calls: PeerCalls
    ) {
        settings = context.settings
        clock = context.clock
        self.controller = controller
        self.groups = groups
        self.lifecycle = lifecycle
        self.cluster = cluster
        self.leaders = leaders
        self.calls = calls
    }

    /// Returns the local replica of group 0, ready to propose a command.
    ///
    /// - Throws: if the replica is not the leader, or has not applied all earlier commands.
    package func controllerForOrders(silent: Set<NodeID> = []) throws(ServiceError) -> GroupReplica {
        assert(calls.home.isCurrentOrIdle)
        if let retirement = lifecycle.retirement { throw retirement }
        if let loss = controllerLoss(silent: silent) { throw loss }
        guard let group = groups[.controller], group.isLeader else {
            let text = "changes to members, groups and shards must be sent to the leader of group 0"
            throw ServiceError(.notLeader, text, leader: cluster.controllerLeader)
        }
        // A new leader's state is current only after the first entry of its term is applied.
        guard controller.state.cluster != nil, group.hasAppliedItsTerm else {
            throw ServiceError(.noLeader, "the leader of group 0 has just been elected; try again")
        }
        if let error = cluster.floorError { throw error }
        // Require all earlier commands to be applied. The safety checks see only applied state, and two changes that
        // are each safe can be unsafe together.
        guard group.appliedIndex == group.lastIndex else {
            throw ServiceError(.overloaded, "another command to group 0 is in progress; try again")
        }
        return group
    }

    /// With placement on, waits up to a second until group 0 has applied its log, as `controllerForOrders` requires.
    ///
    /// The placement driver and the groups' leaders propose commands at any time. Without this wait, their commands
    /// would make an operator's request fail.
    package func whenControllerIsIdle(_ completion: @escaping @Sendable () -> Void) {
        assert(calls.home.isCurrentOrIdle)
        guard cluster.isPlaced else { return completion() }
        lifecycle.wait(until: clock.monotonicNanoseconds + 1_000_000_000) { [self] in
            groups[.controller].map { !$0.isLeader || $0.appliedIndex == $0.lastIndex } ?? true
        } then: {
            completion()
        }
    }

    /// Proposes a command to group 0 and reports the result.
    package func order(
        _ command: ControllerCommand,
        _ group: GroupReplica,
        _ completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        assert(calls.home.isCurrentOrIdle)
        let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
        group.proposeControl(
            command.encoded,
            origin: Origin(sink: CallbackSink { completion($0.error) }, tag: 0, deadline: deadline)
        )
    }

    /// Why group 0 cannot accept changes now, as far as this node knows.
    package func controllerLoss(silent: Set<NodeID>) -> ServiceError? {
        assert(calls.home.isCurrentOrIdle)
        let (voters, leader) = (cluster.voterNodes, cluster.controllerLeader)
        let leads = groups[.controller]?.isLeader == true
        let reachable = voters.filter { cluster.isReachable($0) && !(leads && silent.contains($0)) }
        guard leads ? reachable.count * 2 <= voters.count : !(leader.map(cluster.isReachable) ?? false) else {
            return nil
        }
        if let error = leaders.foundingError { return error }
        return ServiceError(
            .noLeader,
            "group 0 has no leader that can accept this change: node \(settings.node) reaches \(reachable.count) of \(voters.count)"
                + " voters\(GroupQuorum.names(reachable)), a majority is \(voters.count / 2 + 1). Start the other nodes; see 'kvctl status'"
        )
    }

    /// Asks the leader of group 0 to propose a command that records a completed step.
    ///
    /// The message can be lost, so repeat the call until group 0's state reflects it. The command must be harmless if
    /// it arrives late or twice.
    package func tellController(_ fact: ControllerCommand) {
        assert(calls.home.isCurrentOrIdle)
        guard let leader = cluster.controllerLeader else { return }
        let bytes = fact.encoded
        if sentFacts.admits(bytes, now: clock.monotonicNanoseconds) { calls.tell(leader, .fact, bytes) }
    }

    /// Proposes a command sent by `tellController`, if this node leads group 0 and the command would change the state.
    ///
    /// - Throws: if the bytes are not a command.
    package func proposeFact(_ bytes: [UInt8]) throws {
        assert(calls.home.isCurrentOrIdle)
        let fact = try bytes.withUnsafeBytes { try ControllerCommand($0) }
        guard let group = groups[.controller], group.isLeader, !group.isTransferring else { return }
        var trial = controller.state
        guard trial.apply(fact, plantedBugs: settings.plantedBugs) == .applied,
            proposedFacts.admits(bytes, now: clock.monotonicNanoseconds)
        else { return }
        group.proposeControl(bytes)
    }
}
