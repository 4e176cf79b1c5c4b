package import KVBase
import KVRaft

// Which replicas could take over now: the leader knows, and tells the others with its heartbeats.

extension GroupReplica {
    /// What keeps the group's other replicas from taking over now, as its leader knows; nil while that is not known here.
    package var shortfalls: [ReplicaStandings.Shortfall]? {
        guard stopReason == nil else { return nil }
        if core.role == .leader { judgeStandings() }
        return standings.shortfalls
    }

    /// What this replica lacks, as its leader says.
    package var ownShortfall: ReplicaStandings.Shortfall? {
        guard stopReason == nil, core.role != .leader else { return nil }
        return standings.shortfalls?.first { $0.replica == replica }
    }

    /// What keeps the voter on a node from taking over now, where something is known to.
    package func shortfall(on node: NodeID) -> ReplicaStandings.Shortfall? {
        shortfalls?.first { membership.node(of: $0.replica) == node && core.configuration.isVoter($0.replica) }
    }

    /// As leader: looks at the others anew.
    func judgeStandings() {
        let progress = core.peek { $0.progress }
        standings.judge(progress, own: replica, commit: core.log.commit, now: host.clock.monotonicNanoseconds)
    }

    /// Another leads, or in another term.
    func resetStandings() {
        standings.reset()
        guard core.role == .leader else { return }
        standings.beginReign(at: host.clock.monotonicNanoseconds, lastIndex: core.log.lastIndex)
    }
}
