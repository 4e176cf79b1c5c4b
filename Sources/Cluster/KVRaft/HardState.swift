package import KVBase

/// The state besides the entries that must be durable before messages that depend on it are sent.
package struct HardState: Sendable, Equatable {
    /// The highest term seen.
    package var term: Term
    /// The candidate that this replica voted for in `term`.
    package var vote: ReplicaID?
    /// The highest index known to be committed; may lag.
    package var commit: LogIndex

    package init(term: Term = 0, vote: ReplicaID? = nil, commit: LogIndex = 0) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}
