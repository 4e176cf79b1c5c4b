import KVBase

extension RaftCore {
    /// Handles a message from a peer.
    ///
    /// The message's term is considered first:
    /// - A higher term ends this replica's term, except in a pre-vote. Vote requests are ignored if a leader was heard
    ///   from recently (stickiness).
    /// - A message with a lower term is dropped. A stale leader or pre-candidate is sent the current term.
    ///
    /// - Throws: `malformed` if no correct peer would send the message; `unknownPeer` for a response from outside the
    ///   configuration; `logLost` if this replica lacks entries that it acknowledged.
    package mutating func step(_ message: Message) throws(RaftError) {
        try check(message)
        // Check the sender before the term, so that a response from a removed replica cannot end the current term.
        if message.payload.kind.isAnswer, tracker.position(of: message.from) == nil { throw .unknownPeer(message.from) }
        if message.term < term {
            answerLowerTerm(message)
            return
        }
        // Keep the promise not to vote, even if no leader is known: an earlier leader may still hold its lease.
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
                // A granted pre-vote carries the term of the planned campaign, which has not begun.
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
            // Count a granted pre-vote only if it is for the next term; any other grant belongs to an earlier campaign.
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
        case .readIndexResponse(let request, let index, let time):
            takeReadAnswer(to: request, index: index, time: time, from: sender)
        }
    }

    /// Rejects messages that no correct peer sends, so that later arithmetic cannot overflow.
    private func check(_ message: Message) throws(RaftError) {
        let (kind, fields) = (message.payload.kind, message.payload.fields)
        guard message.to == replica, message.from != replica, message.from.rawValue != 0 else {
            throw .malformed("a \(kind) from \(message.from) to \(message.to) at \(replica)")
        }
        // Check all the numbers in one comparison, by combining them with bitwise OR. This works because the limit is a
        // power of two.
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

    /// Accepts `sender` as the leader of the current term.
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
            // Each term has at most one leader, so the leader changes here only if none was known. Without a known
            // leader, no reads were forwarded, so there are no forwarded reads to fail.
            if leader != sender {
                leader = sender
                trace(.becameFollower(term: term, leader: sender))
            }
        }
    }

    private mutating func answerLowerTerm(_ stale: Message) {
        switch stale.payload {
        case .append, .heartbeat, .snapshot:
            // Reply with the higher term to make the leader step down. Otherwise this replica could never rejoin: it
            // rejects the leader's messages, and its peers ignore its vote requests.
            guard settings.checksQuorum || settings.preVotes else { return }
            sendDurable(message(.appendAccepted(through: 0), to: stale.from))
        case .preVote:
            // The refusal tells the sender the current term; otherwise two replicas could refuse each other forever.
            sendInTerm(message(.preVoteResponse(.init(isGranted: false)), to: stale.from))
        case .vote, .voteResponse, .preVoteResponse, .appendAccepted, .appendRefused, .heartbeatResponse, .timeoutNow,
            .readIndex, .readIndexResponse:
            break
        }
    }

    // MARK: Time

    /// Advances the timers by one tick.
    package mutating func tick() {
        if role == .leader {
            tickAsLeader()
        } else {
            electionElapsed += 1
            if promiseTicks > 0 { promiseTicks -= 1 }
            tickForwardedReads()
            if electionElapsed >= electionTimeout, mayCampaign {
                startElection(isTransfer: false)
                // Reset the timer even if the campaign was refused, so that it is retried later.
                electionElapsed = 0
            }
        }
    }

    /// The number of ticks until the next timer may fire; at least 1.
    ///
    /// An idle host may deliver that many ticks together. For the election and quorum timers, the result is one tick
    /// too low on purpose. If the process was paused, this lets it read its sockets before those timers fire.
    package var ticksUntilDue: Int {
        guard !lostLeader, forwardedReads.count == 0, !leaderReads.awaitsQuickest else { return 1 }
        if role == .leader {
            return max(
                1,
                min(heartbeatInterval - heartbeatElapsed, settings.electionTicks - electionElapsed - 1)
            )
        }
        // A replica that cannot be elected does not need to wake up for its election timer.
        return isPromotable ? max(1, electionTimeout - electionElapsed - 1) : Int.max
    }

    /// The number of ticks until the next heartbeat; nil if this replica is not the leader.
    package var ticksUntilHeartbeat: Int? {
        role == .leader ? max(1, heartbeatInterval - heartbeatElapsed) : nil
    }

    /// Reschedules the next heartbeat to `ticks` from now, unless that shortens the interval by more than half.
    ///
    /// This aligns the heartbeats of all groups that a node leads.
    package mutating func hastenHeartbeat(toTick ticks: Int) {
        guard role == .leader, 2 * (heartbeatElapsed + ticks) >= heartbeatInterval else { return }
        heartbeatElapsed = max(heartbeatElapsed, heartbeatInterval - ticks)
    }

    private var heartbeatInterval: Int {
        isAtRest(ignoring: []) ? max(settings.heartbeatTicks, settings.restingHeartbeatTicks) : settings.heartbeatTicks
    }

    /// Whether this leader has nothing to send and awaits no response, except from the `ignored` replicas.
    func isAtRest(ignoring ignored: [ReplicaID]) -> Bool {
        log.commit == log.lastIndex && leaderReads.count == 0 && transferTarget == nil && !hasUntoldCommit
            && tracker.haveAll(but: replica, reached: log.lastIndex, ignoring: ignored)
    }

    private mutating func tickAsLeader() {
        heartbeatElapsed += 1
        electionElapsed += 1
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
            // The leadership transfer has timed out, so accept proposals again.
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
    /// Whether this is a vote or pre-vote request that is not part of a leadership transfer.
    fileprivate var challengesLeader: Bool {
        switch self {
        case .preVote(let request), .vote(let request): !request.isTransfer
        default: false
        }
    }
}

extension MessageKind {
    /// Whether this kind of message is a response that a leader or a candidate receives.
    ///
    /// It is false for `readIndexResponse`, which goes to a follower.
    fileprivate var isAnswer: Bool {
        switch self {
        case .preVoteResponse, .voteResponse, .appendResponse, .heartbeatResponse: true
        case .preVote, .vote, .append, .heartbeat, .snapshot, .timeoutNow, .readIndex, .readIndexResponse: false
        }
    }
}
