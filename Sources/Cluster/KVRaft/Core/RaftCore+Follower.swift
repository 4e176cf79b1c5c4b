import KVBase

extension RaftCore {
    mutating func takeAppend(_ append: Message.Append, from leader: ReplicaID) throws(RaftError) {
        // Ignore appends while a snapshot is being installed, because the installation may discard the log.
        guard installing == nil else { return }
        try checkAcknowledged(through: append.acknowledged)
        let previous = append.previousIndex
        // A replica without a configuration needs a snapshot, since the log holds only configuration changes (see
        // `RestoredState.founding`). Refusing with hint 0 leads the leader to send a snapshot.
        guard !tracker.configuration.replicas.isEmpty else {
            refuse(.init(index: previous, hintIndex: 0), to: leader)
            return
        }
        try checkCommitted(append)
        guard previous >= log.commit else {
            // A stale or duplicate append: acknowledge the committed entries.
            acknowledge(through: log.commit, to: leader)
            return
        }
        guard log.term(at: previous) == append.previousTerm else {
            let end = min(previous, log.lastIndex)
            let hint = log.terms.highest(atMost: append.previousTerm, through: end)
            refuse(.init(index: previous, hintIndex: hint.index, hintTerm: hint.term), to: leader)
            return
        }
        // Skip entries that the log already has: a late or repeated append must not remove newer entries.
        let new = append.entries.firstIndex { log.term(at: $0.index) != $0.term } ?? append.entries.endIndex
        if new < append.entries.endIndex {
            // This truncation cannot remove a committed entry, because the append was checked to start after the commit
            // index.
            let first = append.entries[new].index
            if first <= log.lastIndex { log.truncateSuffix(from: first) }
            for entry in append.entries[new...] { log.append(entry) }
        }
        // Do not commit past the last entry of this append, because later entries in this log may come from an older
        // leader.
        let confirmed = previous + LogIndex(append.entries.count)
        log.commit(through: min(append.commit, confirmed))
        acknowledge(through: confirmed, to: leader)
    }

    mutating func refuse(_ refusal: Message.AppendRefusal, to leader: ReplicaID) {
        sendInTerm(message(.appendRefused(refusal), to: leader))
    }

    /// Acknowledges entries once they are durable.
    ///
    /// Even a duplicate append must wait, because the original may not be synced yet.
    mutating func acknowledge(through index: LogIndex, to leader: ReplicaID) {
        sendDurable(message(.appendAccepted(through: index), to: leader))
    }

    /// Throws if the append contradicts an entry that this replica has committed.
    ///
    /// A leader has all committed entries (Raft 5.4.3), unless a majority lost acknowledged data. Following such a
    /// leader would destroy the last copy.
    private func checkCommitted(_ append: Message.Append) throws(RaftError) {
        let previous = append.previousIndex
        guard previous <= log.commit else { return }
        if let known = log.term(at: previous), known != append.previousTerm {
            throw .committedElsewise(previous)
        }
        for entry in append.entries.prefix(while: { $0.index <= log.commit }) {
            if let known = log.term(at: entry.index), known != entry.term { throw .committedElsewise(entry.index) }
        }
    }

    /// Throws if the log lacks entries that this replica acknowledged in the current term.
    private func checkAcknowledged(through index: LogIndex) throws(RaftError) {
        guard index <= log.lastIndex else { throw .logLost(last: log.lastIndex, needed: index) }
    }

    mutating func takeHeartbeat(_ heartbeat: Message.Heartbeat, from leader: ReplicaID) throws(RaftError) {
        // A heartbeat's commit index never exceeds the index that this follower has acknowledged, so the log must
        // contain that index.
        try checkAcknowledged(through: heartbeat.commit)
        log.commit(through: heartbeat.commit)
        let response = Message.HeartbeatResponse(
            readRound: heartbeat.readRound,
            leaseNanoseconds: settings.leaseNanoseconds
        )
        sendInTerm(message(.heartbeatResponse(response), to: leader))
    }
}
