package import KVBase

/// A replica's persistent Raft state, apart from its log entries.
///
/// It must be durable before any message that depends on it is sent.
package struct HardState: Sendable, Equatable {
    /// The highest term seen.
    package var term: Term
    /// The candidate that this replica voted for in `term`.
    package var vote: ReplicaID?
    /// The highest index that is known to be committed; the group's actual commit index may be higher.
    package var commit: LogIndex

    package init(term: Term = 0, vote: ReplicaID? = nil, commit: LogIndex = 0) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}
