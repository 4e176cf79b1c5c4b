package import KVBase

extension RaftCore {
    /// Requests the index that must be applied before a read may be served.
    ///
    /// The result arrives with `context` in `readsReady` or `readsFailed`. A follower asks its leader.
    ///
    /// - Throws: `notLeader` if no leader is known; `overloaded`.
    package mutating func readIndex(context: UInt64) throws(RaftError) {
        if role == .leader {
            guard leaderReads.count < settings.pendingReadsMax else { throw .overloaded }
            admitRead(from: replica, context: context)
            return
        }
        guard let leader else { throw .notLeader(nil) }
        guard forwardedReads.count < settings.pendingReadsMax else { throw .overloaded }
        if forwardedReads.add(context, requestsMax: readRoundsMax) { sendForwardedRead(to: leader) }
    }

    // MARK: Leases

    /// Returns the read index if this leader holds a lease at `now`, by the host's clock.
    ///
    /// If the result is nil, the caller must use `readIndex`.
    package func leaseIndex(at now: UInt64) -> LogIndex? {
        guard settings.leaseNanoseconds > 0, role == .leader, hasCommittedInTerm else { return nil }
        // A single voter needs no confirmation.
        let isHeld = lease.holds(at: now, for: settings.leaseNanoseconds) || tracker.confirmedRead(own: replica) == .max
        return isHeld ? log.commit : nil
    }

    /// If leases are enabled, promises not to vote for the next `electionTicks`.
    mutating func promise() {
        if settings.leaseNanoseconds > 0 { promiseTicks = settings.electionTicks }
    }

    // MARK: At the leader

    /// A lease remembers the start of only one round.
    private var leaderRoundsMax: Int { settings.leaseNanoseconds > 0 ? 1 : readRoundsMax }

    private mutating func admitRead(from asking: ReplicaID, context: UInt64) {
        guard hasCommittedInTerm else {
            leaderReads.addEarly(from: asking, context: context)
            return
        }
        // A single voter needs no confirmation.
        guard tracker.confirmedRead(own: replica) < .max else {
            answerRead(from: asking, context: context, index: log.commit)
            return
        }
        if leaderReads.add(from: asking, context: context, index: log.commit, roundsMax: leaderRoundsMax) {
            askWhetherItLeads()
        }
    }

    private mutating func askWhetherItLeads() {
        lease.roundBegan(at: now)
        guard !leaderReads.quickest.isEmpty else { return broadcastHeartbeat(toVotersOnly: true) }
        for position in tracker.replicas.indices where leaderReads.quickest.contains(tracker[position].replica) {
            sendHeartbeat(position)
        }
    }

    private mutating func noteQuickest() {
        guard settings.asksQuickestForReads, settings.leaseNanoseconds == 0, leaderReads.quickest.isEmpty else {
            return
        }
        for position in tracker.replicas.indices where tracker[position].confirmedRead >= leaderReads.confirmed {
            let peer = tracker[position].replica
            if peer != replica, tracker.configuration.isVoter(peer) { leaderReads.quickest.append(peer) }
        }
    }

    mutating func admitEarlyReads() {
        for read in leaderReads.takeEarly() { admitRead(from: read.from, context: read.context) }
    }

    /// Releases the reads that the quorum confirmed, and starts the next round if more reads are waiting.
    mutating func confirmReads() {
        let before = leaderReads.confirmed
        leaderReads.confirm(tracker.confirmedRead(own: replica))
        if leaderReads.confirmed > before { noteQuickest() }
        if settings.leaseNanoseconds > 0, tracker.promisedRead(own: replica) >= leaderReads.started {
            lease.roundConfirmed()
        }
        while let read = leaderReads.takeReady() {
            answerRead(from: read.from, context: read.context, index: read.index)
        }
        if leaderReads.startNextRound(roundsMax: leaderRoundsMax) { askWhetherItLeads() }
    }

    private mutating func answerRead(from asking: ReplicaID, context: UInt64, index: LogIndex) {
        guard asking != replica else {
            output.readsReady.append(ReadyRead(context: context, index: index))
            return
        }
        send(message(.readIndexResponse(request: context, index: index), to: asking))
        // The follower cannot serve the read until it knows that the read index is committed.
        isCommitDue = true
    }

    mutating func takeForwardedRead(_ request: UInt64, from follower: ReplicaID) {
        guard role == .leader, leaderReads.count < settings.pendingReadsMax else {
            sendInTerm(message(.readIndexResponse(request: request, index: nil), to: follower))
            return
        }
        // The request left the follower after its reads arrived, and in this term. Like an answer to a heartbeat, it
        // proves that the follower had not helped to elect another leader by then.
        if settings.countsAskerForReads, hasCommittedInTerm, tracker.isQuorum(replica, follower) {
            return answerRead(from: follower, context: request, index: log.commit)
        }
        admitRead(from: follower, context: request)
    }

    // MARK: At a follower

    private mutating func sendForwardedRead(to leader: ReplicaID) {
        sendInTerm(message(.readIndex(request: forwardedReads.number), to: leader))
    }

    mutating func takeReadAnswer(to request: UInt64, index: LogIndex?, time: UInt64, from sender: ReplicaID) {
        guard sender == leader else { return }
        let contexts = forwardedReads.answered(request)
        if let index {
            for context in contexts {
                output.readsReady.append(ReadyRead(context: context, index: index, leaderTime: time))
            }
        } else {
            output.readsFailed += contexts
        }
        startForwarding()
    }

    mutating func tickForwardedReads() {
        let age = forwardedReads.tick()
        guard age > 0, let leader else { return }
        if age >= settings.electionTicks {
            output.readsFailed += forwardedReads.answered(forwardedReads.number)
            startForwarding()
        } else if age % settings.heartbeatTicks == 0 {
            // Send the request again, because it or its answer may have been lost.
            sendForwardedRead(to: leader)
        }
    }

    private mutating func startForwarding() {
        if let leader, forwardedReads.startNext(requestsMax: readRoundsMax) { sendForwardedRead(to: leader) }
    }

    mutating func failForwardedReads() {
        output.readsFailed += forwardedReads.removeAll()
    }
}
