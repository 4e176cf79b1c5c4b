import KVBase

/// The configuration, the progress of each of its replicas, and the votes of the running election.
struct ProgressTracker: Sendable {
    private(set) var configuration: Configuration
    private(set) var quorum: JointQuorum
    /// The progress of each replica, sorted by replica id.
    ///
    /// Groups are small, so a linear search is faster than a dictionary.
    private(set) var replicas: [Progress]
    private var votes: [ReplicaID: Bool] = [:]

    init(_ configuration: Configuration, lastIndex: LogIndex, settings: RaftSettings) {
        self.configuration = configuration
        self.quorum = configuration.quorum
        self.replicas = configuration.replicas.map {
            Progress(
                replica: $0,
                next: lastIndex + 1,
                isLearner: configuration.isLearner($0),
                isRecentlyActive: false,
                settings: settings
            )
        }
    }

    /// Switches to a new configuration; the remaining replicas keep their progress.
    ///
    /// New replicas start as recently active, so that a quorum check cannot depose the leader before they can respond.
    /// The `anew` argument lists replicas that were removed and added again in one change. They are treated as new,
    /// because they may have lost their data.
    mutating func adopt(
        _ new: Configuration,
        anew: [ReplicaID] = [],
        lastIndex: LogIndex,
        settings: RaftSettings
    ) {
        replicas = new.replicas.ordered().map { replica in
            if let position = position(of: replica), !anew.contains(replica) {
                var kept = replicas[position]
                kept.isLearner = new.isLearner(replica)
                return kept
            }
            return Progress(
                replica: replica,
                next: max(lastIndex, 1),
                isLearner: new.isLearner(replica),
                isRecentlyActive: true,
                settings: settings
            )
        }
        configuration = new
        quorum = new.quorum
    }

    /// Forgets all progress and votes, at the start of a term or a role.
    mutating func reset(lastIndex: LogIndex, settings: RaftSettings) {
        forgetVotes()
        for position in replicas.indices {
            replicas[position] = Progress(
                replica: replicas[position].replica,
                next: lastIndex + 1,
                isLearner: replicas[position].isLearner,
                isRecentlyActive: false,
                settings: settings
            )
        }
    }

    mutating func forgetVotes() {
        votes.removeAll(keepingCapacity: true)
    }

    /// The replica's index in `replicas`.
    func position(of replica: ReplicaID) -> Int? {
        // Loop by index: a closure would copy each progress and retain its arrays.
        for position in replicas.indices where replicas[position].replica == replica { return position }
        return nil
    }

    subscript(position: Int) -> Progress {
        _read { yield replicas[position] }
        _modify { yield &replicas[position] }
    }

    /// The highest index that the quorum holds.
    var committed: LogIndex { reached(own: nil) { $0.pointee.match } }

    /// Whether all other replicas, except the `ignored` ones, are in the `replicate` state and have acknowledged `index`.
    func haveAll(but own: ReplicaID, reached index: LogIndex, ignoring ignored: [ReplicaID]) -> Bool {
        for position in replicas.indices where replicas[position].replica != own {
            if ignored.contains(replicas[position].replica) { continue }
            guard replicas[position].state == .replicate, replicas[position].match == index else { return false }
        }
        return true
    }

    /// Whether a quorum has responded since the last quorum check.
    ///
    /// The local replica (`own`) always counts as active.
    func isQuorumActive(own: ReplicaID) -> Bool {
        let outcome = quorum.outcome { replica in
            guard let position = position(of: replica) else { return nil }
            return replica == own || replicas[position].isRecentlyActive
        }
        return outcome == .won
    }

    /// Whether two replicas are a quorum by themselves.
    func isQuorum(_ one: ReplicaID, _ other: ReplicaID) -> Bool {
        quorum.outcome { $0 == one || $0 == other } == .won
    }

    /// Marks every replica as inactive, except the local replica (`own`).
    mutating func startActivityInterval(own: ReplicaID) {
        for position in replicas.indices { replicas[position].isRecentlyActive = replicas[position].replica == own }
    }

    /// The latest read round that a quorum has confirmed.
    ///
    /// The local replica (`own`) counts as having confirmed every round.
    func confirmedRead(own: ReplicaID) -> UInt64 { reached(own: own) { $0.pointee.confirmedRead } }

    /// Like `confirmedRead`, but counts only responses that promise not to vote during the lease.
    func promisedRead(own: ReplicaID) -> UInt64 { reached(own: own) { $0.pointee.promisedRead } }

    /// Returns the highest value of a progress field that a quorum has reached.
    ///
    /// The local replica, if passed as `own`, counts as having reached every value. The `number` closure reads the
    /// field through a pointer, to avoid copying the tracker or a `Progress`.
    @inline(__always)
    private func reached(own: ReplicaID?, _ number: (UnsafePointer<Progress>) -> UInt64) -> UInt64 {
        let quorum = quorum
        return replicas.withUnsafeBufferPointer { replicas in
            quorum.committed { replica in
                guard replica != own else { return .max }
                guard let first = replicas.baseAddress else { return 0 }
                for position in replicas.indices where first[position].replica == replica {
                    return number(first + position)
                }
                return 0
            }
        }
    }

    /// Records a voter's first vote.
    ///
    /// Non-voters are ignored, which bounds the size of `votes`.
    mutating func recordVote(_ replica: ReplicaID, granted: Bool) {
        guard configuration.isVoter(replica), votes[replica] == nil else { return }
        votes[replica] = granted
    }

    var voteOutcome: VoteOutcome {
        quorum.outcome { votes[$0] }
    }
}
