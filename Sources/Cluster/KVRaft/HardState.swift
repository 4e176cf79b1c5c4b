package import KVBase

/// What must be durable beside the entries before anyone hears of it.
package struct HardState: Sendable, Equatable {
    /// The highest term seen.
    package var term: Term
    /// Whom this replica voted for in that term.
    package var vote: ReplicaID?
    /// The highest index known to be committed; may lag.
    package var commit: LogIndex

    /// A state with these parts.
    package init(term: Term = 0, vote: ReplicaID? = nil, commit: LogIndex = 0) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}
