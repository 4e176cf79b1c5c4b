package import KVBase

// A host may withhold ticks from an idle replica. This is always safe: it only delays heartbeats and elections, and
// prolongs a follower's promise not to vote. Leases are measured by the host's clock, so they expire as usual.

extension RaftCore {
    /// Whether the whole log is applied and nothing is pending, so that ticks are needed only to detect failures.
    ///
    /// A leader may be settled even if the `ignored` learners lack entries.
    package func isSettled(ignoring ignored: [ReplicaID]) -> Bool {
        guard log.applied == log.lastIndex, !tracker.configuration.isJoint, !isRebuilding else { return false }
        return role == .leader ? isAtRest(ignoring: ignored) : leader != nil && forwardedReads.count == 0
    }

    /// The ticks since this follower heard from its leader.
    package var silentTicks: Int { electionElapsed }

    /// Restarts a leader's timers; call it only if all followers have just responded.
    package mutating func restartLeaderTimers() {
        guard role == .leader else { return }
        (electionElapsed, heartbeatElapsed) = (0, 0)
        for position in tracker.replicas.indices { tracker[position].isRecentlyActive = true }
    }

    /// Messages that show that this replica is alive: a leader's heartbeats, or a follower's heartbeat response.
    ///
    /// The host may send them at any time. They belong to no read round, so they neither confirm reads nor renew a
    /// lease.
    package var signsOfLife: [Message] {
        guard let leader, term == durableTerm else { return [] }
        guard role == .leader else {
            return [message(.heartbeatResponse(.init(readRound: 0, leaseNanoseconds: 0)), to: leader)]
        }
        return tracker.replicas.indices.filter { tracker[$0].replica != replica }.map {
            let commit = min(tracker[$0].match, log.commit)
            return message(.heartbeat(.init(commit: commit, readRound: 0)), to: tracker[$0].replica)
        }
    }
}
