import KVBase
import KVShard

// Proposes the entries that no client has asked for. They wait for locks and for the leader executor, as writes do.

extension LeaderTerm {
    /// Proposes the expiries and evictions that have been found.
    func proposeRemovals(in group: GroupReplica) {
        defer { eviction?.proposeEvictions() }
        while let payload = group.expirySweep.nextPayload, takesWrites(in: group), !group.mayBeReplaced {
            // Replicas use the entry's timestamp to decide whether a row has expired. If that timestamp is earlier than
            // the time that the search used, the rows might not count as expired, so start the search over.
            let time = group.logTime
            guard time >= group.expirySweep.time else { return group.expirySweep.reset() }
            guard let index = propose(removals: payload, time: time, in: group) else { return }
            group.expirySweep.proposed(at: index)
        }
    }

    /// Proposes an entry of expiries or evictions, and returns its index; nil if the entry must wait.
    func propose(removals payload: [UInt8], time: UInt64? = nil, in group: GroupReplica) -> LogIndex? {
        guard takesWrites(in: group), !group.mayBeReplaced else { return nil }
        if locks.isActive, LockKeeper(self, group)?.holds(.removals, payload: payload) == true { return nil }
        guard let proposed = try? group.propose(.commands, payload, time: time) else { return nil }
        group.askForTurn()
        return proposed.index
    }

    /// Proposes an entry for garbage collection or history maintenance.
    ///
    /// A refused proposal is dropped, because a later round finds the same work again.
    func proposeUpkeep(_ payload: [UInt8], in group: GroupReplica) {
        guard !group.executorWorker.isRunning else { return group.executorWorker.postpone(payload) }
        if locks.isActive, LockKeeper(self, group)?.holds(.collection(payload), payload: payload) == true { return }
        _ = try? group.propose(.commands, payload)
        group.askForTurn()
    }
}
