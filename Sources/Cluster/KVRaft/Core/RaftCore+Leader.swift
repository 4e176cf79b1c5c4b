package import KVBase

extension RaftCore {
    /// Appends entries to the group's log.
    ///
    /// Another leader may overwrite them until they appear in `entriesToApply`.
    ///
    /// - Returns: the index of the first entry, and the term of all entries.
    /// - Throws: `notLeader`, `notMember`, `transferring`, `overloaded`, `configurationRefused`; or `malformed` if
    ///   `proposed` is empty.
    package mutating func propose(_ proposed: [ProposedEntry]) throws(RaftError) -> (first: LogIndex, term: Term) {
        guard role == .leader else { throw .notLeader(leader) }
        guard tracker.position(of: replica) != nil else { throw .notMember }
        if let transferTarget { throw .transferring(transferTarget) }
        guard !proposed.isEmpty else { throw .malformed("a proposal without entries") }
        let first = log.lastIndex + 1
        var bytes = 0
        var change: LogIndex?
        for (position, entry) in proposed.enumerated() {
            bytes += entry.payload.count + Entry.overhead
            if entry.kind == .configuration {
                if let change { throw .configurationRefused(.pending(change)) }
                try checkChange(entry.payload)
                change = first + LogIndex(position)
            }
        }
        // If nothing is uncommitted, accept any size, so that the limit cannot block a large entry forever.
        guard uncommittedBytes == 0 || uncommittedBytes + bytes <= settings.uncommittedBytesMax else {
            throw .overloaded
        }
        for entry in proposed { appendOwn(entry) }
        if let change { pendingConfigurationIndex = change }
        broadcastAppend()
        return (first, term)
    }

    mutating func appendOwn(_ proposed: ProposedEntry) {
        let entry = Entry(
            index: log.lastIndex + 1,
            term: term,
            kind: proposed.kind,
            time: proposed.time,
            checksum: proposed.checksum,
            payload: proposed.payload
        )
        uncommittedBytes += entry.size
        log.append(entry)
    }

    /// Counts the leader's newly durable entries toward the quorum.
    mutating func ownEntriesDurable() {
        guard role == .leader, let own = tracker.position(of: replica) else { return }
        if tracker[own].acknowledged(through: log.durable) { advanceCommit() }
    }

    /// Commits the entries that a quorum holds.
    ///
    /// Only an entry of the current term is committed by counting replicas; earlier entries commit with it (Raft
    /// 5.4.2). Followers learn of the commit from the messages in the next batch of effects.
    mutating func advanceCommit() {
        let held = min(tracker.committed, log.lastIndex)
        guard held > log.commit, log.term(at: held) == term else { return }
        let before = log.commit
        log.commit(through: held)
        var index = max(before + 1, log.firstInMemory)
        while index <= held {
            let entry = log.entry(at: index)
            if entry.term == term { uncommittedBytes -= entry.size }
            index += 1
        }
        admitEarlyReads()
    }

    // MARK: Answers

    /// Marks a follower as active and returns its position in the tracker.
    private mutating func heard(from follower: ReplicaID) throws(RaftError) -> Int {
        guard let position = tracker.position(of: follower) else { throw .unknownPeer(follower) }
        tracker[position].isRecentlyActive = true
        return position
    }

    mutating func takeRefusal(_ refusal: Message.AppendRefusal, from follower: ReplicaID) throws(RaftError) {
        let position = try heard(from: follower)
        trace(.appendRefused(by: follower, index: refusal.index, hint: refusal.hintIndex))
        if refusal.hintIndex < tracker[position].match, refusal.index > tracker[position].match {
            trace(
                .acknowledgedLogMissing(at: follower, match: tracker[position].match, last: refusal.hintIndex)
            )
        }
        if tracker[position].state == .snapshot {
            if tracker[position].snapshotMessage?.index == refusal.index { reportSnapshotFailed(follower) }
            return
        }
        if refusal.wantsRebuild {
            askForRebuild(position)
            return
        }
        if refusal.index == 0, tracker[position].match == 0 {
            // Logs always match at index 0, so this refusal means that the follower has no state at all.
            askForSnapshot(position)
            return
        }
        // The logs cannot match after `hintIndex`, or at any entry whose term is higher than `hintTerm`. By using both
        // hints, each probe can skip a whole term.
        var hint = refusal.hintIndex
        if refusal.hintTerm > 0 { hint = log.terms.highest(atMost: refusal.hintTerm, through: hint).index }
        guard tracker[position].refused(at: refusal.index, hint: hint) else { return }
        if tracker[position].state == .replicate { tracker[position].becomeProbe() }
        sendAppend(position, evenEmpty: true)
    }

    mutating func takeAcknowledgement(through index: LogIndex, from follower: ReplicaID) throws(RaftError) {
        let position = try heard(from: follower)
        guard index <= log.lastIndex else {
            throw .malformed("\(follower) acknowledges \(index), the log ends at \(log.lastIndex)")
        }
        let isNews = tracker[position].acknowledged(through: index)
        let answersProbe = tracker[position].match == index && tracker[position].state == .probe
        let answersSnapshot = tracker[position].state == .snapshot
        guard isNews || answersProbe || answersSnapshot else { return }
        switch tracker[position].state {
        case .probe:
            tracker[position].becomeReplicate()
        case .snapshot:
            if tracker[position].match >= log.truncatedIndex {
                // The follower can catch up from the log again, whether or not the snapshot arrived.
                tracker[position].becomeReplicate()
            } else if let snapshot = tracker[position].snapshotMessage, tracker[position].match >= snapshot.index {
                // The follower has the snapshot, but needs another because the log was truncated past it.
                tracker[position].becomeProbe()
            }
        case .replicate:
            tracker[position].inflight.free(through: index)
        }
        advanceCommit()
        while sendAppend(position, evenEmpty: false) {}
        if transferTarget == follower, tracker[position].match == log.lastIndex {
            tellToCampaign(follower)
        }
    }

    mutating func takeHeartbeatResponse(
        _ response: Message.HeartbeatResponse,
        from follower: ReplicaID
    ) throws(RaftError) {
        let position = try heard(from: follower)
        if tracker[position].mayProbe {
            tracker[position].mayProbe = false
            tracker[position].isFlowPaused = false
            if let snapshot = tracker[position].snapshotMessage {
                send(message(.snapshot(snapshot), to: follower))
            } else if tracker[position].match < log.lastIndex || tracker[position].state == .probe {
                // An earlier append or its response may have been lost, so send another append to find out.
                sendAppend(position, evenEmpty: true)
            }
        }
        if response.readRound > tracker[position].confirmedRead, response.readRound <= leaderReads.started {
            tracker[position].confirmedRead = response.readRound
            // Count the response toward the lease only if the follower promises not to vote for at least the leader's
            // lease duration. A follower with different settings or an older version may promise less.
            if response.leaseNanoseconds >= settings.leaseNanoseconds {
                tracker[position].promisedRead = response.readRound
            }
            confirmReads()
        }
    }

    // MARK: Transfer

    /// Transfers leadership: brings the target up to date, then tells it to campaign.
    ///
    /// Proposals are refused until the target is elected or an election timeout passes.
    /// - Throws: `notLeader`, or `unknownPeer` if the target is not a voter.
    package mutating func transferLeadership(to target: ReplicaID) throws(RaftError) {
        guard role == .leader else { throw .notLeader(leader) }
        guard tracker.configuration.voters.contains(target), let position = tracker.position(of: target) else {
            throw .unknownPeer(target)
        }
        guard target != replica, target != transferTarget else { return }
        electionElapsed = 0
        transferTarget = target
        if tracker[position].match == log.lastIndex {
            tellToCampaign(target)
        } else {
            sendAppend(position, evenEmpty: true)
        }
    }

    private mutating func tellToCampaign(_ target: ReplicaID) {
        lease.giveUp()
        send(message(.timeoutNow, to: target))
    }
}
