package import KVBase
import KVRaft

// The leader tracks which replicas are ready to take over leadership, and sends the result with its heartbeats.

extension GroupReplica {
    /// The replicas that the leader considers unready to take over leadership; nil if unknown.
    package var shortfalls: [ReplicaStandings.Shortfall]? {
        guard stopReason == nil else { return nil }
        if core.role == .leader, !isAsleep { judgeStandings() }
        return standings.shortfalls
    }

    /// The replicas that do not respond to the leader; a new leader relies on its predecessor until it knows better.
    package var silentReplicas: [ReplicaID] {
        (shortfalls ?? (isLeader ? standings.formerShortfalls : [])).filter(\.isSilent).map(\.replica)
    }

    /// The reason why this replica could not take over leadership, as reported by the leader; nil if there is none.
    package var ownShortfall: ReplicaStandings.Shortfall? {
        guard stopReason == nil, core.role != .leader else { return nil }
        return standings.shortfalls?.first { $0.replica == replica }
    }

    /// Why the voter on `node` is not ready to take over leadership; nil if no reason is known.
    package func shortfall(on node: NodeID) -> ReplicaStandings.Shortfall? {
        shortfalls?.first { membership.node(of: $0.replica) == node && core.configuration.isVoter($0.replica) }
    }

    /// As leader: re-evaluates which replicas could take over.
    func judgeStandings() {
        let progress = core.peek { $0.progress }
        let (now, standby) = (host.clock.monotonicNanoseconds, StandbyPeers(of: self))
        standings.judge(progress, own: replica, commit: core.log.commit, now: now) { standby.contains($0) }
    }

    /// Forgets which replicas were ready to take over leadership; called when the leader or the term changes.
    func resetStandings() {
        standings.reset()
        guard core.role == .leader else { return }
        standings.beginReign(at: host.clock.monotonicNanoseconds, lastIndex: core.log.lastIndex)
    }
}
