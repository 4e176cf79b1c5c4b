package import KVBase
import KVRaft
import KVStorage

// Truncates the log: tablets are flushed, the manifest records the truncation point, and the log drops older entries.

extension GroupReplica {
    /// The index of the truncation point that is durable in the manifest.
    ///
    /// The applied state never falls behind this index, even after a crash or a rebuild.
    package var durableTruncatedIndex: LogIndex { retention.durableTruncation.index }

    /// Advances the truncation point; called after each flush and periodically.
    ///
    /// The point lies just before the oldest unflushed entry of any tablet, or at the applied index if all are flushed.
    /// It is synced to the manifest before the log may drop anything.
    package func noteFlushes() {
        assert(host.home.isCurrentOrIdle)
        noteStorage()
        if isAsleep, !maySleep || hasTurnWork { wake() }
        host.turnEnd.ask()
        guard stopReason == nil, !pipeline.isInstalling, !retention.isTruncating else { return }
        let unflushed = machine.tablets.compactMap { $0.tablet.firstUnflushedIndex }.min()
        let index = unflushed.map { $0 - 1 } ?? core.log.applied
        guard index > store.state.truncatedIndex, let term = core.term(at: index) else {
            releaseLog()
            return
        }
        retention.beginTruncating()
        let (loggedTime, termStarts) = (timeAtAppliedIndex, termStarts)
        store.change { state in
            state.truncatedIndex = index
            state.truncatedTerm = term
            (state.loggedTime, state.termStarts) = (loggedTime, termStarts)
        } completion: { [weak self] error in
            guard let self else { return }
            self.retention.endTruncating()
            if let error { return self.stop("its manifest cannot be written: \(error)") }
            self.retention.manifestRecorded(TruncationPoint(index: index, term: term))
            self.releaseLog()
        }
    }

    /// Lets the log drop flushed entries, unless a follower will need them after its snapshot transfer.
    private func releaseLog() {
        let needed = observer?.retainFrom(self)
        guard let truncation = retention.allowedTruncation(keepingFrom: needed, termAt: { core.term(at: $0) }) else {
            return
        }
        host.log.truncatePrefix(id, to: truncation)
    }

    /// Truncates the Raft core's log after the node's log has dropped segments, so that both start at the same index.
    package func logDropped() {
        assert(host.home.isCurrentOrIdle)
        let first = host.log.firstIndex(id)
        guard stopReason == nil, first > core.firstIndex else { return }
        core.truncateLog(through: first - 1)
    }

    /// Flushes every tablet that has unflushed entries at or before `index`, so that the log can drop those entries.
    package func flush(through index: LogIndex) {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil, !pipeline.isInstalling else { return }
        for hosted in machine.tablets where (hosted.tablet.firstUnflushedIndex ?? .max) <= index {
            hosted.tablet.flush(through: index)
        }
        noteFlushes()
    }

    /// Frees the memory of old entries; they are read from the disk if they are needed again.
    func evictOldEntries() {
        retention.memoryBytesMax = min(settings.logBytesInMemoryMax, host.logBytesInMemoryPerGroup)
        if let last = retention.takeEvictable(applied: core.log.applied) { core.evict(through: last) }
    }
}
