package import KVBase

extension RaftCore {
    // MARK: Calls from the host

    /// Starts an election, with pre-votes if enabled; does nothing on a leader or a replica that cannot be elected.
    package mutating func campaign() {
        startElection(isTransfer: false)
    }

    /// Forgets the leader, so that this replica grants votes again.
    ///
    /// The term, the vote and the election timer are unchanged, and the next heartbeat restores the leader. Returns
    /// true if a leader was forgotten. If leader leases are enabled, the call does nothing and returns false.
    @discardableResult
    package mutating func forgetLeader() -> Bool {
        guard role == .follower, leader != nil, !settings.isLeaseEnabled else { return false }
        failForwardedReads()
        leader = nil
        trace(.becameFollower(term: term, leader: nil))
        return true
    }

    /// Handles a connection that a peer closed; if that peer was the leader, this replica forgets the leader.
    ///
    /// Returns whether the host must call `campaignSoon` after a short random delay.
    @discardableResult
    package mutating func leaderConnectionClosed(_ peer: ReplicaID) -> Bool {
        guard peer == leader, forgetLeader() else { return false }
        lostLeader = isPromotable
        return isPromotable
    }

    /// Campaigns, unless this replica has heard from a leader or voted since `leaderConnectionClosed`.
    package mutating func campaignSoon() {
        guard lostLeader else { return }
        startElection(isTransfer: false)
    }

    // MARK: Roles

    /// Whether this replica heard from a leader recently enough to ignore vote requests.
    var sticksToLeader: Bool {
        (settings.checksQuorum || settings.isLeaseEnabled) && leader != nil && electionElapsed < settings.electionTicks
    }

    mutating func becomeFollower(term newTerm: Term, leader newLeader: ReplicaID?) {
        startTerm(newTerm)
        role = .follower
        leader = newLeader
        trace(.becameFollower(term: newTerm, leader: newLeader))
    }

    /// Resets the state that does not survive a change of role or term.
    private mutating func startTerm(_ newTerm: Term) {
        precondition(newTerm >= term, "term \(newTerm) after \(term)")
        if newTerm != term {
            term = newTerm
            vote = nil
        }
        leader = nil
        lostLeader = false
        electionElapsed = 0
        heartbeatElapsed = 0
        drawElectionTimeout()
        transferTarget = nil
        askedToLeaveJoint = false
        uncommittedBytes = 0
        tracker.reset(lastIndex: log.lastIndex, settings: settings)
        output.snapshotsToSend.removeAll()
        output.entriesNeeded.removeAll()
        output.readsFailed += leaderReads.removeAll(own: replica)
        lease = LeaderLease()
        failForwardedReads()
    }

    mutating func startElection(isTransfer: Bool) {
        guard role != .leader, term + 1 < Self.numberMax else { return }
        guard mayCampaign, isTransfer || promiseTicks == 0 else {
            trace(.campaignRefused(hasUnappliedChange: false))
            return
        }
        // The voters are not known until all committed configuration changes are applied.
        if let change = log.configurations.first, change <= log.commit {
            trace(.campaignRefused(hasUnappliedChange: true))
            return
        }
        if settings.preVotes, !isTransfer { askPreVotes() } else { askVotes(isTransfer: isTransfer) }
    }

    private mutating func askPreVotes() {
        role = .preCandidate
        leader = nil
        lostLeader = false
        electionElapsed = 0
        drawElectionTimeout()
        failForwardedReads()
        tracker.forgetVotes()
        trace(.becamePreCandidate(term: term))
        askVoters(.preVote(voteRequest(isTransfer: false)), term: term + 1)
        // A pre-vote is not a promise, so it counts without being durable. A single voter wins immediately.
        tracker.recordVote(replica, granted: true)
        concludeElection()
    }

    private mutating func askVotes(isTransfer: Bool) {
        startTerm(term + 1)
        role = .candidate
        vote = replica
        trace(.becameCandidate(term: term))
        // The candidate's own vote counts once it is durable; see persisted(ticket:).
        askVoters(.vote(voteRequest(isTransfer: isTransfer)), term: term)
    }

    private mutating func askVoters(_ question: Message.Payload, term asked: Term) {
        for voter in tracker.replicas where voter.replica != replica && tracker.configuration.isVoter(voter.replica) {
            send(Message(question, from: replica, to: voter.replica, term: asked))
        }
    }

    private func voteRequest(isTransfer: Bool) -> Message.VoteRequest {
        .init(lastIndex: log.lastIndex, lastTerm: log.lastTerm, isTransfer: isTransfer, commit: knownCommit)
    }

    /// The commit index and its term, which are sent with election messages.
    ///
    /// A configuration takes effect when it is applied, so a voter that missed a commit may campaign with an outdated
    /// configuration. Unless it learns of the commit this way, it might never win, because the removed voters that it
    /// asks may be gone or have longer logs.
    private var knownCommit: Message.KnownCommit { .init(index: log.commit, term: log.term(at: log.commit) ?? 0) }

    /// Adopts the commit index of an election message if this log has the same term at that index.
    ///
    /// Term 0 means that the sender does not know the term, and matches no entry.
    mutating func learnCommit(_ commit: Message.KnownCommit) {
        guard role != .leader, installing == nil, commit.index > log.commit,
            log.term(at: commit.index) == commit.term
        else { return }
        log.commit(through: commit.index)
        // If this commits a configuration change, abandon the campaign until the change is applied.
        guard role != .follower, let change = log.configurations.first, change <= log.commit else { return }
        becomeFollower(term: term, leader: nil)
    }

    private mutating func becomeLeader() {
        startTerm(term)
        role = .leader
        leader = replica
        trace(.becameLeader(term: term))
        // Conservatively assume that the last entry is a configuration change. This avoids scanning the uncommitted
        // entries.
        pendingConfigurationIndex = log.lastIndex
        if let own = tracker.position(of: replica) {
            tracker[own].match = log.durable
            tracker[own].becomeReplicate()
            tracker[own].isRecentlyActive = true
        }
        let time = log.lastTime
        let checksum = Entry.checksum(group: settings.group, kind: .empty, time: time, payload: [])
        appendOwn(ProposedEntry(kind: .empty, time: time, checksum: checksum, payload: []))
        broadcastAppend()
    }

    // MARK: Votes

    /// Answers a vote or pre-vote request.
    ///
    /// A learner answers too, because it may already be a voter in the candidate's newer configuration.
    mutating func answerVote(
        _ request: Message.VoteRequest,
        from candidate: ReplicaID,
        term asked: Term,
        isPreVote: Bool
    ) {
        // The requested term can be higher than the current term only for a pre-vote. This replica has not voted in
        // that term yet, so it is free to grant the request.
        let isFree = vote == candidate || (vote == nil && leader == nil) || asked > term
        let granted = isFree && log.isUpToDate(index: request.lastIndex, term: request.lastTerm)
        learnCommit(request.commit)
        trace(.voted(for: candidate, term: asked, isPreVote: isPreVote, granted: granted))
        let response = Message.VoteResponse(isGranted: granted, commit: knownCommit)
        guard !isPreVote else {
            sendInTerm(Message(.preVoteResponse(response), from: replica, to: candidate, term: granted ? asked : term))
            return
        }
        if granted {
            electionElapsed = 0
            lostLeader = false
            vote = candidate
        }
        sendDurable(message(.voteResponse(response), to: candidate))
    }

    mutating func countVote(_ response: Message.VoteResponse, from voter: ReplicaID) {
        learnCommit(response.commit)
        // Adopting the response's commit index may have ended the campaign.
        guard role != .follower else { return }
        tracker.recordVote(voter, granted: response.isGranted)
        concludeElection()
    }

    /// Counts the candidate's own vote once it is durable.
    mutating func countOwnVote() {
        guard role == .candidate, isOwnVoteDurable else { return }
        tracker.recordVote(replica, granted: true)
        concludeElection()
    }

    private var isOwnVoteDurable: Bool { durableTerm == term && durableVote == replica }

    private mutating func concludeElection() {
        switch tracker.voteOutcome {
        case .won:
            if role == .preCandidate {
                askVotes(isTransfer: false)
            } else if isOwnVoteDurable {
                // The candidate's own vote must be durable even if the other votes suffice. Otherwise the candidate
                // could crash, win the same term again, and write different entries at the same indexes.
                becomeLeader()
            }
        case .lost:
            becomeFollower(term: term, leader: nil)
        case .pending:
            break
        }
    }
}
