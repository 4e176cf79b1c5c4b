package import KVBase

extension RaftCore {
    mutating func broadcastAppend() {
        for position in tracker.replicas.indices where tracker[position].replica != replica {
            sendAppend(position, evenEmpty: true)
        }
    }

    /// Sends the next append unless the follower is paused; returns whether it was sent.
    ///
    /// An append without entries is sent only if `evenEmpty` is set.
    @discardableResult
    mutating func sendAppend(_ position: Int, evenEmpty: Bool) -> Bool {
        guard !tracker[position].isPaused else { return false }
        let next = tracker[position].next
        guard let previousTerm = log.term(at: next - 1) else {
            askForSnapshot(position)
            return false
        }
        var entries: [Entry] = []
        var bytes = 0
        // If the window is full, send at most an empty append. Its response shows whether the earlier appends arrived.
        if !tracker[position].inflight.isFull, next <= log.lastIndex {
            guard next >= log.firstInMemory else {
                askForEntries(position)
                return false
            }
            (entries, bytes) = log.slice(from: next, through: log.lastIndex, bytesMax: settings.messageBytesMax)
        }
        guard !entries.isEmpty || evenEmpty else { return false }
        send(append: entries, bytes: bytes, previousTerm: previousTerm, to: position)
        return true
    }

    private mutating func send(append entries: [Entry], bytes: Int, previousTerm: Term, to position: Int) {
        let count = entries.count
        let append = Message.Append(
            previousIndex: tracker[position].next - 1,
            previousTerm: previousTerm,
            commit: log.commit,
            // In a probe, tell the follower which index it has acknowledged. If its log is shorter, it learns early
            // that it was started from an old copy of its files.
            acknowledged: tracker[position].state == .probe ? tracker[position].match : 0,
            entries: entries
        )
        send(message(.append(append), to: tracker[position].replica))
        tracker[position].sent(count: count, bytes: bytes, commit: log.commit)
    }

    /// Sends the commit index to followers that have not received it with an append.
    ///
    /// This is deferred until `takeEffects`, so that at most one message covers many commits.
    mutating func tellCommit() {
        guard role == .leader, maySendCommit else { return }
        isCommitDue = false
        for position in tracker.replicas.indices where tracker[position].replica != replica {
            let known = min(log.commit, tracker[position].next - 1)
            guard tracker[position].sentCommit < known, !tracker[position].isPaused else { continue }
            // If no append can be sent because a snapshot is needed, a later heartbeat carries the commit index.
            if !sendAppend(position, evenEmpty: true) { tracker[position].sentCommit = known }
        }
    }

    /// Makes a leader send its commit index with the next batch of effects, instead of at the next tick.
    package mutating func announceCommit() { if role == .leader { isCommitDue = true } }

    /// Whether a message may now be sent just to announce the commit index.
    var maySendCommit: Bool { isCommitDue || !settings.tellsCommitAtTicks }

    // MARK: Heartbeats

    mutating func broadcastHeartbeat(toVotersOnly: Bool) {
        for position in tracker.replicas.indices {
            let peer = tracker[position].replica
            guard peer != replica, !toVotersOnly || tracker.configuration.isVoter(peer) else { continue }
            sendHeartbeat(position)
        }
    }

    mutating func sendHeartbeat(_ position: Int) {
        // Cap the commit index at the follower's last acknowledged entry, because the follower may not have the later
        // entries.
        let commit = min(tracker[position].match, log.commit)
        send(message(.heartbeat(.init(commit: commit, readRound: leaderReads.started)), to: tracker[position].replica))
        tracker[position].sentCommit = max(tracker[position].sentCommit, commit)
    }

    // MARK: Entries that are not in memory

    private mutating func askForEntries(_ position: Int) {
        tracker[position].awaitsEntries = true
        output.entriesNeeded.append(
            EntryRequest(
                purpose: .replicate(tracker[position].replica),
                first: tracker[position].next,
                last: log.firstInMemory - 1,
                bytesMax: settings.messageBytesMax
            )
        )
    }

    /// Answers an `EntryRequest` with a prefix of the requested entries.
    ///
    /// Pass none if they cannot be read; the core asks again later. Entries that are no longer needed are dropped.
    /// - Throws: `malformed` if the indexes are not the requested ones, or the terms differ from the log's.
    package mutating func supplyEntries(_ entries: [Entry], for request: EntryRequest) throws(RaftError) {
        switch request.purpose {
        case .apply:
            isReadingToApply = false
            guard request.first == log.applying + 1, installing == nil else { return }
            try check(entries, for: request)
            readToApply = entries
        case .replicate(let peer):
            guard let position = tracker.position(of: peer), tracker[position].awaitsEntries else { return }
            tracker[position].awaitsEntries = false
            guard tracker[position].next == request.first else {
                // The follower has responded in the meantime, and now needs different entries.
                sendAppend(position, evenEmpty: false)
                return
            }
            try check(entries, for: request)
            // There is no need to check the in-flight window again. It had room when the entries were requested, and
            // nothing has been sent since.
            guard !entries.isEmpty, let previousTerm = log.term(at: request.first - 1) else { return }
            send(
                append: entries,
                bytes: entries.reduce(0) { $0 + $1.size },
                previousTerm: previousTerm,
                to: position
            )
            while sendAppend(position, evenEmpty: false) {}
        }
    }

    private func check(_ entries: [Entry], for request: EntryRequest) throws(RaftError) {
        for (offset, entry) in entries.enumerated() {
            let index = request.first + LogIndex(offset)
            guard entry.index == index, log.term(at: index) == entry.term else {
                throw .malformed("entry \(entry.term)/\(entry.index) read for index \(index)")
            }
        }
    }

    // MARK: Reports about connections

    /// Reports that a message to `peer` was not delivered, which stops pipelining to it.
    package mutating func reportUnreachable(_ peer: ReplicaID) {
        guard let position = tracker.position(of: peer), tracker[position].state == .replicate else { return }
        tracker[position].becomeProbe()
    }
}
