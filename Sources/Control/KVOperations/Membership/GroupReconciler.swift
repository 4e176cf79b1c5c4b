import KVBase
import KVController
import KVRaft

/// Decides how a leader brings its group one step closer to the replicas that group 0 has placed.
///
///     placed, not in the configuration   ─▶ added as a learner
///     a learner that has caught up       ─▶ promoted; its predecessor is removed in the same joint change
///     leaving, or no longer a voter      ─▶ removed or demoted, if the other voters have a working majority
///     the leader itself must go          ─▶ another voter takes over and continues
///
/// The step depends only on these inputs, so any leader can continue the work of another.
struct GroupReconciler {
    enum Step: Equatable {
        case addLearner(ReplicaID, on: NodeID)
        case change([ConfigurationChange.Item])
        case handOver(to: NodeID)
    }

    /// The leader's knowledge of the replicas.
    struct Standing {
        var leader: ReplicaID
        /// The replicas that hold nearly the whole log.
        var caughtUp: Set<ReplicaID>
        /// The replicas that could take part in a majority now.
        var fit: Set<ReplicaID>
    }

    private let group: GroupID
    private let configuration: Configuration
    private let state: ControllerState
    private let placements: [ReplicaID: ControllerState.Placement]

    /// Fails if `state` does not list the group, or the replica has no configuration yet.
    init?(_ group: GroupID, _ configuration: Configuration, _ state: ControllerState) {
        guard let placements = state.groups[group], !configuration.voters.isEmpty else { return nil }
        self.group = group
        self.configuration = configuration
        self.state = state
        self.placements = placements
    }

    /// Whether there is nothing to change and nothing to report.
    var isSettled: Bool {
        placements.count == configuration.voters.count + configuration.learners.count
            && placements.allSatisfy { !$1.isLeaving && !$1.isArriving && hasRole($0, $1) }
    }

    /// The leaving replicas that have already been removed from the Raft configuration.
    var departed: [ControllerCommand.Replica] {
        replicas { id, placement in
            placement.isLeaving && !configuration.contains(id)
                && !isHeld(id, ready: replicas { !$1.isVoter })
        }.map { ControllerCommand.Replica(group, $0) }
    }

    /// The command that reports finished changes to group 0; send it only after `Seals.proves` returns true.
    ///
    /// A new standby replica has arrived only once it is among the `fit` replicas, so that it never serves reads while
    /// empty. A former voter has its data, and must not block its group while it is down.
    func fact(fit: Set<ReplicaID>) -> ControllerCommand? {
        guard !configuration.isJoint else { return nil }
        let arrived = replicas { id, placement in
            let isNewStandby = group != .controller && state.isStandbyPlacement(placement) && !placement.isLosingVote
            return placement.isArriving && hasRole(id, placement) && (!isNewStandby || fit.contains(id))
        }.map { ControllerCommand.Replica(group, $0) }
        let departed = departed
        guard !arrived.isEmpty || !departed.isEmpty else { return nil }
        return .replicasConfirmed(ready: arrived, gone: departed, reversals: state.reversals)
    }

    /// Returns the next step, or nil if the leader must wait.
    ///
    /// `successor` must return the best next leader that is not in `excluded`. The `delayed` nodes stay in group 0,
    /// and so stay connected. `isKept` has the last word on each replica that could be removed.
    func step(
        _ standing: Standing,
        delaying delayed: Set<NodeID> = [],
        keeping isKept: (ReplicaID) -> Bool = { _ in false },
        successor: (_ excluded: Set<NodeID>) -> NodeID?
    ) -> Step? {
        if let id = replicas(where: { !$1.isLeaving && !configuration.contains($0) }).first, let new = placements[id] {
            return .addLearner(id, on: new.node)
        }
        let leader = standing.leader
        let promoted = replicas { id, placement in
            placement.keepsVote && configuration.isLearner(id) && standing.caughtUp.contains(id)
                && standing.fit.contains(id) && !isEarly(placement, leader: leader)
        }
        let ready = promoted + replicas { !$1.isVoter && standing.caughtUp.contains($0) }
        var removed = configuration.replicas.filter { id in
            // A replica that group 0 does not list is normally removed. But if its id is newer than any that this node
            // knows, the local copy of group 0's state is outdated, so keep the replica.
            (placements[id]?.isLeaving ?? (id.rawValue < state.nextReplica)) && !isHeld(id, ready: ready)
                && !isNeededInGroupZero(id)
        }
        if group == .controller {
            for node in delayed { removed.removeAll { placements[$0]?.node == node } }
        }
        removed.removeAll(where: isKept)
        var demoted = replicas { !$1.isLeaving && !$1.isVoter && configuration.voters.contains($0) }
        // A node that is leaving the cluster must first stop leading group 0. The leader of group 0 has to record that
        // the node has left the data groups. The node cannot do that reliably itself, because it may never hear that a
        // group has removed it.
        if (removed + demoted).contains(leader) || (group == .controller && placements[leader]?.isLeaving == true) {
            if let next = successor(Set(placements.values.filter { !$0.keepsVote }.map(\.node))) {
                return .handOver(to: next)
            }
            removed.removeAll { $0 == leader }
            demoted.removeAll { $0 == leader }
        }
        let voters = (configuration.voters + promoted).filter { !removed.contains($0) && !demoted.contains($0) }
        if voters.count(where: standing.fit.contains) * 2 <= voters.count {
            removed = removed.filter(configuration.isLearner)
            demoted = []
        }
        var items = promoted.map { ConfigurationChange.Item(.addVoter, $0) }
        items += removed.map { ConfigurationChange.Item(.remove, $0) }
        items += demoted.map { ConfigurationChange.Item(.addLearner, $0) }
        return items.isEmpty ? nil : .change(items)
    }

    private func replicas(where isIncluded: (ReplicaID, ControllerState.Placement) -> Bool) -> [ReplicaID] {
        placements.compactMap { isIncluded($0, $1) ? $0 : nil }.ordered()
    }

    private func hasRole(_ id: ReplicaID, _ placement: ControllerState.Placement) -> Bool {
        placement.isVoter ? configuration.voters.contains(id) : configuration.isLearner(id)
    }

    /// Whether a replica must stay in the group because its replacement cannot take over yet.
    ///
    /// A replacement can take over if it is already a voter, or if it is listed in the `ready` argument.
    private func isHeld(_ id: ReplicaID, ready: [ReplicaID]) -> Bool {
        placements.contains { successor, placement in
            placement.replaces == id && !placement.isLeaving && !configuration.voters.contains(successor)
                && !ready.contains(successor)
        }
    }

    /// Whether a replica must stay in group 0 because its node still belongs to a data group.
    ///
    /// The node could become the leader of that data group, and a leader needs the current state of group 0.
    private func isNeededInGroupZero(_ id: ReplicaID) -> Bool {
        guard group == .controller, let placement = placements[id] else { return false }
        return state.groups.contains { $0 != .controller && $1.values.contains { $0.isSameLife(as: placement) } }
    }

    /// Whether to postpone the promotion of a replacement replica in group 0.
    ///
    /// It should be promoted in the same change that removes the old replica.
    private func isEarly(_ placement: ControllerState.Placement, leader: ReplicaID) -> Bool {
        // If the replica being replaced is the leader, promote its replacement now, because the replacement may have to
        // take over leadership.
        guard let old = placement.replaces, old != leader else { return false }
        return isNeededInGroupZero(old)
    }
}

extension ControllerState.Placement {
    fileprivate var keepsVote: Bool { isVoter && !isLeaving }
}
