package import KVBase

package struct Message: Sendable, Equatable {
    package enum Payload: Sendable, Equatable {
        /// "Would you vote for me in `term`?"
        case preVote(VoteRequest)
        case preVoteResponse(VoteResponse)
        /// "Vote for me in `term`."
        case vote(VoteRequest)
        case voteResponse(VoteResponse)
        case append(Append)
        /// The follower durably holds the leader's log through this index.
        case appendAccepted(through: LogIndex)
        case appendRefused(AppendRefusal)
        case heartbeat(Heartbeat)
        case heartbeatResponse(HeartbeatResponse)
        case snapshot(Snapshot)
        /// "Campaign immediately": the leader transfers its leadership.
        case timeoutNow
        /// A follower asks for a read index; `request` is an id that the response echoes.
        case readIndex(request: UInt64)
        /// The index that the follower must apply before it serves the reads; nil if the request is refused.
        ///
        /// The host sets `time` to the leader's time in milliseconds since 1970; 0 means that it is not given.
        case readIndexResponse(request: UInt64, index: LogIndex?, time: UInt64 = 0)
    }

    package var from: ReplicaID
    package var to: ReplicaID
    /// The sender's term; a pre-vote request or a granted pre-vote carries the planned campaign's term instead.
    package var term: Term
    package var payload: Payload

    package init(_ payload: Payload, from: ReplicaID, to: ReplicaID, term: Term) {
        self.from = from
        self.to = to
        self.term = term
        self.payload = payload
    }
}

// MARK: Elections

extension Message {
    /// The last entry that the sender knows to be committed.
    package struct KnownCommit: Sendable, Equatable {
        package var index: LogIndex = 0
        /// The term of the committed entry; 0 if the sender does not know it.
        package var term: Term = 0
    }

    /// A request for a vote.
    ///
    /// It identifies the candidate's last log entry, so that a voter can check whether the candidate's log is up to
    /// date.
    package struct VoteRequest: Sendable, Equatable {
        package var lastIndex: LogIndex
        package var lastTerm: Term
        /// Whether this election is part of a leadership transfer.
        ///
        /// If so, voters consider the request even if they have recently heard from a leader.
        package var isTransfer = false
        package var commit = KnownCommit()
    }

    package struct VoteResponse: Sendable, Equatable {
        package var isGranted: Bool
        package var commit = KnownCommit()
    }
}

// MARK: Replication

extension Message {
    /// Log entries for a follower, which accepts them only if its log matches `previousIndex` and `previousTerm`.
    package struct Append: Sendable, Equatable {
        package var previousIndex: LogIndex
        package var previousTerm: Term
        package var commit: LogIndex
        /// In a probe, the highest index that the follower acknowledged in this term; otherwise zero.
        package var acknowledged: LogIndex = 0
        package var entries: [Entry]
    }

    package struct AppendRefusal: Sendable, Equatable {
        /// The `previousIndex` of the refused append, or the index of the refused snapshot.
        package var index: LogIndex
        /// The highest index at which the two logs may still agree.
        package var hintIndex: LogIndex
        /// The follower's term at `hintIndex`; zero if it is not given.
        package var hintTerm: Term = 0
        /// Whether the follower's log is intact, but it needs a snapshot to replace its applied state.
        package var wantsRebuild = false
    }

    /// Announces a snapshot whose data has already reached the follower's host.
    package struct Snapshot: Sendable, Equatable {
        package var index: LogIndex
        /// The term of the entry at `index`.
        package var term: Term
        /// The encoded configuration as of `index`.
        package var configuration: [UInt8]
    }
}

// MARK: Heartbeats

extension Message {
    /// A digest of the state after the entry at `index`; index zero means that there is no digest.
    package struct StateDigest: Sendable, Equatable {
        package var index: LogIndex
        package var digest: UInt64

        package init(index: LogIndex = 0, digest: UInt64 = 0) {
            self.index = index
            self.digest = digest
        }
    }

    package struct Heartbeat: Sendable, Equatable {
        /// The leader's commit index, capped at the last index that the follower has acknowledged.
        package var commit: LogIndex
        /// The number of the latest read round; the follower echoes it to confirm the sender's leadership.
        package var readRound: UInt64

        // The host sets and reads the following fields; the core ignores them.

        /// The newest state on which a majority agrees.
        package var agreedState = StateDigest()
        /// Whether the leader refuses writes because disks are full.
        ///
        /// Writes that remove data are still accepted.
        package var refusesWrites = false
        /// Whether the leader proposes that the idle group go to sleep.
        package var offersSleep = false
        /// The encoded list of replicas that cannot take over leadership, because they lag or do not respond.
        package var standings: [UInt8] = []
    }

    package struct HeartbeatResponse: Sendable, Equatable {
        package var readRound: UInt64
        /// How long this follower promises not to vote.
        ///
        /// The leader must not rely on a longer lease.
        package var leaseNanoseconds: UInt64

        // The host sets and reads the following fields; the core ignores them.

        package var state = StateDigest()
        package var isDiskFull = false
        /// Whether the follower accepts the leader's offer to sleep, and so will suspend its election timer.
        package var acceptsSleep = false
        /// Whether a disk of the follower hangs or fails, so that the follower should not become the leader.
        package var isDiskSuspect = false
    }
}
