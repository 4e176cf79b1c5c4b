import KVBase

extension RaftCore {
    /// Takes a message of a peer.
    ///
    ///     term of the message    what happens first
    ///     higher, vote asked     ignored where a leader was heard from lately (stickiness); a pre-vote changes no term
    ///     higher, else           this replica's term ends
    ///     lower                  not taken; who leads or asks in an old term is told of the new one
    ///
    /// - Throws: `malformed` where no correct peer sends it; `unknownPeer` where a replica outside the configuration answers; `logLost` where
    ///   the leader counts on entries that this replica acknowledged and does not have.
    package mutating func step(_ message: Message) throws(RaftError) {
        try check(message)
        // Before terms are looked at: a replica that was removed must not end this one's term.
        if message.payload.kind.isAnswer, tracker.position(of: message.from) == nil { throw .unknownPeer(message.from) }
        if message.term < term {
            answerLowerTerm(message)
            return
        }
        // Also in its own term, and where it knows of no leader: the promise may be one to the leader of an earlier term.
        if promiseTicks > 0, message.payload.challengesLeader {
            trace(.stuckToLeader(ignored: message.from, term: message.term))
            return
        }
        if message.term > term {
            switch message.payload {
            case .vote, .preVote:
                if sticksToLeader, message.payload.challengesLeader {
                    trace(.stuckToLeader(ignored: message.from, term: message.term))
                    return
                }
                if message.payload.kind == .vote { becomeFollower(term: message.term, leader: nil) }
            case .preVoteResponse(let response) where response.isGranted:
                // It grants what was asked for a term that has not begun.
                guard message.term == term + 1 else { return }
            case .append, .heartbeat, .snapshot:
                becomeFollower(term: message.term, leader: message.from)
            case .preVoteResponse, .voteResponse, .appendAccepted, .appendRefused, .heartbeatResponse, .timeoutNow,
                .readIndex, .readIndexResponse:
                becomeFollower(term: message.term, leader: nil)
            }
        }
        try take(message)
    }

    private mutating func take(_ message: Message) throws(RaftError) {
        let sender = message.from
        switch message.payload {
        case .preVote(let request):
            answerVote(request, from: sender, term: message.term, isPreVote: true)
        case .vote(let request):
            answerVote(request, from: sender, term: message.term, isPreVote: false)
        case .voteResponse(let response):
            if role == .candidate { countVote(response, from: sender) }
        case .preVoteResponse(let response):
            // A pre-vote for a term that has begun was asked for in an earlier round.
            if role == .preCandidate, !response.isGranted || message.term == term + 1 {
                countVote(response, from: sender)
            }
        case .append(let append):
            try follow(sender)
            try takeAppend(append, from: sender)
        case .heartbeat(let heartbeat):
            try follow(sender)
            try takeHeartbeat(heartbeat, from: sender)
        case .snapshot(let snapshot):
            try follow(sender)
            try takeSnapshot(snapshot, from: sender)
        case .appendAccepted(let index):
            if role == .leader { try takeAcknowledgement(through: index, from: sender) }
        case .appendRefused(let refusal):
            if role == .leader { try takeRefusal(refusal, from: sender) }
        case .heartbeatResponse(let response):
            if role == .leader { try takeHeartbeatResponse(response, from: sender) }
        case .timeoutNow:
            if role == .follower { startElection(isTransfer: true) }
        case .readIndex(let request):
            takeForwardedRead(request, from: sender)
        case .readIndexResponse(let request, let index):
            takeReadAnswer(to: request, index: index, from: sender)
        }
    }

    /// Refuses what no correct peer sends, so that nothing after this can overflow.
    private func check(_ message: Message) throws(RaftError) {
        let (kind, fields) = (message.payload.kind, message.payload.fields)
        guard message.to == replica, message.from != replica, message.from.rawValue != 0 else {
            throw .malformed("a \(kind) from \(message.from) to \(message.to) at \(replica)")
        }
        // The limit is a power of two, so one comparison does for all.
        let numbers = message.term | fields.logTerm | fields.index | fields.commit | fields.rejectHint
        guard numbers < Self.numberMax, message.term > 0 else {
            throw .malformed("a \(kind) with a number past the limit, term \(message.term)")
        }
        guard fields.logTerm <= message.term || kind == .appendResponse else {
            throw .malformed("log term \(fields.logTerm) in term \(message.term)")
        }
        guard case .append(let append) = message.payload else { return }
        var index = append.previousIndex
        var entryTerm = append.previousTerm
        for entry in append.entries {
            guard entry.index == index + 1, entry.term >= entryTerm, entry.term <= message.term else {
                throw .malformed(
                    "entry \(entry.term)/\(entry.index) after \(entryTerm)/\(index) in term \(message.term)"
                )
            }
            index = entry.index
            entryTerm = entry.term
        }
    }

    /// The sender leads this term: follow it.
    private mutating func follow(_ sender: ReplicaID) throws(RaftError) {
        defer { promise() }
        switch role {
        case .leader:
            throw .malformed("\(sender) also claims to lead term \(term)")
        case .candidate, .preCandidate:
            becomeFollower(term: term, leader: sender)
        case .follower:
            electionElapsed = 0
            lostLeader = false
            // Without a leader no reads wait, and a term has one only.
            if leader != sender {
                leader = sender
                trace(.becameFollower(term: term, leader: sender))
            }
        }
    }

    private mutating func answerLowerTerm(_ stale: Message) {
        switch stale.payload {
        case .append, .heartbeat, .snapshot:
            // A replica that came back with a higher term would refuse this leader for ever without being heard, since nobody
            // answers a vote request while the leader is there. This answer ends the leader's term and frees it.
            guard settings.checksQuorum || settings.preVotes else { return }
            sendDurable(message(.appendAccepted(through: 0), to: stale.from))
        case .preVote:
            // Older replicas learn the term from the refusal, or two could refuse each other for ever.
            sendInTerm(message(.preVoteResponse(.init(isGranted: false)), to: stale.from))
        case .vote, .voteResponse, .preVoteResponse, .appendAccepted, .appendRefused, .heartbeatResponse, .timeoutNow,
            .readIndex, .readIndexResponse:
            break
        }
    }

    // MARK: Time

    /// A tick of the host's timer passed.
    package mutating func tick() {
        if role == .leader {
            tickAsLeader()
        } else {
            if !toleratesSilence || leader == nil { electionElapsed += 1 }
            if promiseTicks > 0 { promiseTicks -= 1 }
            tickForwardedReads()
            if electionElapsed >= electionTimeout, mayCampaign {
                startElection(isTransfer: false)
                // Where it was refused, too: it is tried again later.
                electionElapsed = 0
            }
        }
    }

    /// With how many further ticks something may happen, 1 or more: what comes before it changes counters only.
    ///
    /// A host that has nothing else to do may let so many pass at once. For an election, and for the look at the quorum, it is one tick less:
    /// after a pause of the whole process, what waits in its sockets is to be heard before that.
    package var ticksUntilDue: Int {
        guard !lostLeader, forwardedReads.count == 0, !leaderReads.awaitsQuickest else { return 1 }
        if role == .leader {
            return max(
                1,
                min(heartbeatInterval - heartbeatElapsed, settings.electionTicks - electionElapsed - 1)
            )
        }
        // Who is not to campaign waits for others.
        return isPromotable ? max(1, electionTimeout - electionElapsed - 1) : Int.max
    }

    /// With how many further ticks this leader's next heartbeat is due; nil where it leads nobody.
    package var ticksUntilHeartbeat: Int? {
        role == .leader ? max(1, heartbeatInterval - heartbeatElapsed) : nil
    }

    /// Has the next heartbeat sent with the tick that is so many away, where at least half of the time to it is over by then.
    ///
    /// So those of all groups that a node leads come to be sent together.
    package mutating func hastenHeartbeat(toTick ticks: Int) {
        guard role == .leader, 2 * (heartbeatElapsed + ticks) >= heartbeatInterval else { return }
        heartbeatElapsed = max(heartbeatElapsed, heartbeatInterval - ticks)
    }

    /// Ticks between heartbeats as things stand.
    private var heartbeatInterval: Int {
        isAtRest ? max(settings.heartbeatTicks, settings.restingHeartbeatTicks) : settings.heartbeatTicks
    }

    /// Whether this leader has nothing to tell, and waits for nobody's answer.
    private var isAtRest: Bool {
        log.commit == log.lastIndex && leaderReads.count == 0 && transferTarget == nil && !hasUntoldCommit
            && tracker.haveAll(but: replica, reached: log.lastIndex)
    }

    private mutating func tickAsLeader() {
        heartbeatElapsed += 1
        if !toleratesSilence { electionElapsed += 1 }
        isCommitDue = true
        if electionElapsed >= settings.electionTicks {
            electionElapsed = 0
            if settings.checksQuorum {
                guard tracker.isQuorumActive(own: replica) else {
                    trace(.steppedDown(term: term, lostQuorum: true))
                    becomeFollower(term: term, leader: nil)
                    return
                }
                tracker.startActivityInterval(own: replica)
            }
            // A transfer that took this long will not happen: accept proposals again.
            transferTarget = nil
        }
        let mustAskAll = leaderReads.awaitsQuickest
        leaderReads.quickest.removeAll(keepingCapacity: true)
        if heartbeatElapsed >= heartbeatInterval {
            heartbeatElapsed = 0
            askedToLeaveJoint = false
            for position in tracker.replicas.indices { tracker[position].mayProbe = true }
            if settings.leaseNanoseconds > 0, leaderReads.startRound() { lease.roundBegan(at: now) }
            broadcastHeartbeat(toVotersOnly: false)
        } else if mustAskAll {
            broadcastHeartbeat(toVotersOnly: true)
        }
    }
}

extension Message.Payload {
    /// Whether it asks for a vote or pre-vote without the leader's consent.
    fileprivate var challengesLeader: Bool {
        switch self {
        case .preVote(let request), .vote(let request): !request.isTransfer
        default: false
        }
    }
}

extension MessageKind {
    /// Whether only a replica that was asked something says this.
    fileprivate var isAnswer: Bool {
        switch self {
        case .preVoteResponse, .voteResponse, .appendResponse, .heartbeatResponse: true
        case .preVote, .vote, .append, .heartbeat, .snapshot, .timeoutNow, .readIndex, .readIndexResponse: false
        }
    }
}
