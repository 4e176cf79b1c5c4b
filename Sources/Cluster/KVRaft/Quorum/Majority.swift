package import KVBase

package enum VoteOutcome: Sendable, Equatable {
    /// Neither side has a majority yet.
    case pending
    /// No majority is possible any more.
    case lost
    /// A majority said yes.
    case won
}

/// A quorum that consists of more than half of a set of voters.
///
/// If the set is empty, the quorum is always satisfied. An empty half of a joint quorum therefore has no effect.
package struct Majority: Sendable, Equatable {
    /// The voters, in order and without repetition.
    package let voters: [ReplicaID]

    /// Creates a majority quorum of the given voters.
    ///
    /// - Precondition: `voters` is in ascending order and has no duplicates.
    package init(_ voters: [ReplicaID]) {
        self.voters = voters
    }

    /// The highest index that more than half of the voters acknowledged; `LogIndex.max` if there is no voter.
    /// - Complexity: O(n²) in the number of voters, which is small.
    package func committed(_ acknowledged: (ReplicaID) -> LogIndex) -> LogIndex {
        let count = voters.count
        guard count > 0 else { return .max }
        return withUnsafeTemporaryAllocation(of: LogIndex.self, capacity: count) { sorted in
            // SAFETY: every slot is initialized before it is read. Iteration i writes slot i, and reads no slot above
            // i. `LogIndex` is a trivial type, so the slots need no deinitialization.
            for (filled, voter) in voters.enumerated() {
                let index = acknowledged(voter)
                var position = filled
                while position > 0, sorted[position - 1] < index {
                    sorted.initializeElement(at: position, to: sorted[position - 1])
                    position -= 1
                }
                sorted.initializeElement(at: position, to: index)
            }
            return sorted[count / 2]
        }
    }

    /// The result of the vote; `votes` returns nil for a voter that has not answered.
    package func outcome(_ votes: (ReplicaID) -> Bool?) -> VoteOutcome {
        guard !voters.isEmpty else { return .won }
        var granted = 0
        var missing = 0
        for voter in voters {
            switch votes(voter) {
            case true?: granted += 1
            case nil: missing += 1
            case false?: break
            }
        }
        let needed = voters.count / 2 + 1
        if granted >= needed { return .won }
        return granted + missing >= needed ? .pending : .lost
    }
}
