import KVBase

extension RaftCore {
    mutating func takeAppend(_ append: Message.Append, from leader: ReplicaID) throws(RaftError) {
        // The log may be void when the snapshot is in place: as if the append had been lost.
        guard installing == nil else { return }
        try checkAcknowledged(through: append.acknowledged)
        let previous = append.previousIndex
        // On top of nothing, entries would make another configuration than the others have: only a snapshot brings one
        // (RestoredState.founding). The leader takes a refusal at index 0 for that.
        guard !tracker.configuration.replicas.isEmpty else {
            refuse(.init(index: previous, hintIndex: 0), to: leader)
            return
        }
        try checkCommitted(append)
        guard previous >= log.commit else {
            // Old news, perhaps a duplicate: say what is certain.
            acknowledge(through: log.commit, to: leader)
            return
        }
        guard log.term(at: previous) == append.previousTerm || skipsPreviousCheck(previous) else {
            let end = min(previous, log.lastIndex)
            let hint = log.terms.highest(atMost: append.previousTerm, through: end)
            refuse(.init(index: previous, hintIndex: hint.index, hintTerm: hint.term), to: leader)
            return
        }
        // Entries that are here already are left alone: a late or repeated append must not cut off what a newer one brought.
        let new = append.entries.firstIndex { log.term(at: $0.index) != $0.term } ?? append.entries.endIndex
        if new < append.entries.endIndex {
            // After `previous`, so it is not committed here.
            let first = append.entries[new].index
            if first <= log.lastIndex { log.truncateSuffix(from: first) }
            for entry in append.entries[new...] { log.append(entry) }
        }
        // Only what this append confirmed may be committed: beyond it the log may hold entries of an older leader.
        let confirmed = previous + LogIndex(append.entries.count)
        log.commit(through: min(append.commit, confirmed))
        acknowledge(through: confirmed, to: leader)
    }

    mutating func refuse(_ refusal: Message.AppendRefusal, to leader: ReplicaID) {
        sendInTerm(message(.appendRefused(refusal), to: leader))
    }

    private func skipsPreviousCheck(_ previous: LogIndex) -> Bool {
        settings.plantedBugs.contains(.skipPreviousEntryCheck) && previous <= log.lastIndex
    }

    /// Acknowledges entries, when they are durable: also those of a duplicate, whose first copy may still be on its way to the disk.
    mutating func acknowledge(through index: LogIndex, to leader: ReplicaID) {
        let answer = message(.appendAccepted(through: index), to: leader)
        if settings.plantedBugs.contains(.acknowledgeBeforeSync) { send(answer) } else { sendDurable(answer) }
    }

    /// Whether the leader's log has what is committed here, as far as both are seen.
    ///
    /// No leader lacks any of it (Raft 5.4.3), unless replicas came back without what they had acknowledged, and were a majority. To follow it
    /// would give up the last copy.
    private func checkCommitted(_ append: Message.Append) throws(RaftError) {
        let previous = append.previousIndex
        guard previous <= log.commit else { return }
        if let known = log.term(at: previous), known != append.previousTerm, !skipsPreviousCheck(previous) {
            throw .committedElsewise(previous)
        }
        for entry in append.entries.prefix(while: { $0.index <= log.commit }) {
            if let known = log.term(at: entry.index), known != entry.term { throw .committedElsewise(entry.index) }
        }
    }

    /// Whether the log has what this replica acknowledged to this leader, who counts on it in this very term.
    private func checkAcknowledged(through index: LogIndex) throws(RaftError) {
        guard index <= log.lastIndex else { throw .logLost(last: log.lastIndex, needed: index) }
    }

    mutating func takeHeartbeat(_ heartbeat: Message.Heartbeat, from leader: ReplicaID) throws(RaftError) {
        // The leader caps this at what was acknowledged.
        try checkAcknowledged(through: heartbeat.commit)
        log.commit(through: heartbeat.commit)
        let response = Message.HeartbeatResponse(
            readRound: heartbeat.readRound,
            leaseNanoseconds: settings.leaseNanoseconds
        )
        sendInTerm(message(.heartbeatResponse(response), to: leader))
    }
}
