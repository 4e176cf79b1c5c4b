package import KVBase

/// Two majorities that must both agree while a group changes its voters (Ongaro 4.3).
///
/// Outside a change, the outgoing majority is empty and always agrees.
package struct JointQuorum: Sendable, Equatable {
    /// The voters of the new configuration.
    package let incoming: Majority
    /// The voters of the old configuration; empty outside a joint configuration.
    package let outgoing: Majority

    package init(incoming: Majority, outgoing: Majority) {
        self.incoming = incoming
        self.outgoing = outgoing
    }

    /// The highest index that both majorities acknowledged.
    package func committed(_ acknowledged: (ReplicaID) -> LogIndex) -> LogIndex {
        min(incoming.committed(acknowledged), outgoing.committed(acknowledged))
    }

    /// The result of the vote: lost if either majority is lost, won if both are won.
    package func outcome(_ votes: (ReplicaID) -> Bool?) -> VoteOutcome {
        switch (incoming.outcome(votes), outgoing.outcome(votes)) {
        case (.lost, _), (_, .lost): .lost
        case (.won, .won): .won
        case (.pending, _), (_, .pending): .pending
        }
    }
}
