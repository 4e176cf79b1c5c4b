import KVBase
import KVRaft
import KVRequests

// Carries out the effects that the Raft core requests.

extension GroupReplica {
    func carryOutEffects() {
        // Most of a node's groups have nothing to do in a given turn.
        guard core.peek({ $0.hasEffects }) else { return }
        while stopReason == nil, core.takeEffects(into: &effects) {
            for message in effects.messagesNow { send(message) }
            persist()
            hold()
            if let last = effects.entriesToApply.last?.index { timer.clockCommit(through: last) }
            pipeline.append(effects.entriesToApply)
            for read in effects.readsReady where !barriers.confirm(read.context, at: read.index) {
                let now = host.clock.monotonicNanoseconds
                if let began = leaderTerm?.unloggedRounds.confirm(read.context) {
                    reads.overlap.noteRound(nanoseconds: now - min(now, began))
                } else if let declined = reads.confirm(
                    read.context,
                    at: read.index,
                    leaderTime: read.leaderTime,
                    now: now
                ) {
                    followerReads.decline(declined)
                }
            }
            for context in effects.readsFailed where !barriers.fail(context, leadershipLost) {
                abandonReadRound(context)
            }
            for request in effects.snapshotsToSend { observer?.snapshotNeeded(self, request) }
            if let offer = effects.snapshotToInstall { observer?.installSnapshot(self, offer) }
            for request in effects.entriesNeeded { readEntries(request) }
            if effects.leaveJointWanted {
                // If another configuration change is in flight, this proposal is refused, and the Raft core requests it
                // again later.
                _ = try? propose(.configuration, ConfigurationChange.leaveJoint.encoded)
            }
        }
    }

    private func persist() {
        guard effects.needsPersisting else { return }
        let ticket = effects.ticket
        let last = effects.entries.last?.index
        let bytes = effects.entries.reduce(0) { $0 + $1.size }
        durability.writeStarted(at: host.clock.monotonicNanoseconds)
        host.queue(
            NodeLogWork(group: id, entries: effects.entries, hardState: effects.hardState) { [weak self] in
                self?.logWritten(ticket, through: last, bytes: bytes)
            }
        )
    }

    /// Holds back messages that depend on a log write until that write is durable.
    ///
    /// If the write is already durable, the messages are sent immediately.
    private func hold() {
        guard !effects.messagesAfterPersist.isEmpty else { return }
        if durability.hold(effects.messagesAfterPersist, until: effects.ticket) { return }
        for message in effects.messagesAfterPersist { send(message) }
    }

    private func logWritten(_ ticket: UInt64, through last: LogIndex?, bytes: Int) {
        guard stopReason == nil else { return }
        durability.writeFinished(ticket, at: host.clock.monotonicNanoseconds)
        if let last { timer.clockSync(through: last) }
        core.persisted(ticket: ticket)
        beginTermIfElected()
        if let last {
            retention.entriesWritten(through: last, bytes: bytes)
            evictOldEntries()
        }
        while let messages = durability.takeReleased() {
            for message in messages { send(message) }
        }
        askForTurn()
    }

    /// Reads evicted entries back from disk, either to send them to a lagging follower or to apply them.
    private func readEntries(_ need: EntryRequest) {
        host.log.read(id, from: need.first, to: need.last + 1, bytesMax: need.bytesMax) { [weak self] result in
            guard let self, self.stopReason == nil else { return }
            switch result {
            case .success(let entries): self.supply(entries, for: need)
            // The entries were dropped or overwritten meanwhile; the core continues from the current log.
            case .failure(.unavailable): self.supply([], for: need)
            case .failure(let error):
                self.stop("entries \(need.first) to \(need.last) of its log cannot be read: \(error)")
            }
        }
    }

    private func supply(_ entries: [Entry], for need: EntryRequest) {
        // If the log was overwritten during the read, the Raft core rejects these entries and requests them again.
        try? core.supplyEntries(entries, for: need)
        askForTurn()
    }

    private var leadershipLost: ServiceError {
        // A follower cannot ask the leader for a read index before it has logged the current term.
        if host.disk.suspicion == .logHangs, let error = diskError(.unavailable) { return error }
        return ServiceError(.noLeader, "leadership of group \(id) changed during the read; try again")
    }
}
