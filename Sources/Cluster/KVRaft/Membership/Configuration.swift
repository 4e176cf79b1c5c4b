package import KVBase

/// The members of a group and their roles.
///
/// All lists ascend strictly.
///
///     id            voters  outgoing  learners  learnersNext
///     voter           ×                                        outside a joint configuration
///     joining         ×                                        in a joint configuration
///     staying         ×        ×
///     leaving                  ×
///     demoted                  ×                     ×         a learner after the joint configuration
///     learner                            ×
package struct Configuration: Sendable, Equatable {
    /// The replicas that vote (in a joint configuration: the new ones).
    package var voters: [ReplicaID]
    /// The voters of the configuration that is being left; empty outside a joint configuration.
    package var outgoing: [ReplicaID]
    /// The replicas that receive the log and do not vote.
    package var learners: [ReplicaID]
    /// Outgoing voters that become learners when the joint configuration is left.
    package var learnersNext: [ReplicaID]
    /// Whether the leader automatically leaves the joint configuration as soon as that configuration has been applied.
    package var leavesAutomatically: Bool

    package init(
        voters: [ReplicaID] = [],
        outgoing: [ReplicaID] = [],
        learners: [ReplicaID] = [],
        learnersNext: [ReplicaID] = [],
        leavesAutomatically: Bool = false
    ) {
        self.voters = voters.sortedSet()
        self.outgoing = outgoing.sortedSet()
        self.learners = learners.sortedSet()
        self.learnersNext = learnersNext.sortedSet()
        self.leavesAutomatically = leavesAutomatically
    }

    /// Whether two sets of voters must agree.
    package var isJoint: Bool { !outgoing.isEmpty }

    /// The quorum needed to elect a leader and to commit.
    package var quorum: JointQuorum { JointQuorum(incoming: Majority(voters), outgoing: Majority(outgoing)) }

    /// Whether a replica's vote counts now.
    package func isVoter(_ replica: ReplicaID) -> Bool { voters.contains(replica) || outgoing.contains(replica) }

    package func isLearner(_ replica: ReplicaID) -> Bool { learners.contains(replica) }

    /// Whether a replica belongs to this configuration, either as a voter or as a learner.
    package func contains(_ replica: ReplicaID) -> Bool { isVoter(replica) || isLearner(replica) }

    /// All voters and learners, in ascending order.
    package var replicas: [ReplicaID] { (voters + outgoing + learners).sortedSet() }
}

extension [ReplicaID] {
    /// The same replicas in ascending order, each once.
    func sortedSet() -> [ReplicaID] {
        var result: [ReplicaID] = []
        result.reserveCapacity(count)
        for replica in sorted() where result.last != replica { result.append(replica) }
        return result
    }

    mutating func insertSorted(_ replica: ReplicaID) {
        let position = firstIndex { $0 >= replica } ?? count
        if position == count || self[position] != replica { insert(replica, at: position) }
    }

    mutating func removeSorted(_ replica: ReplicaID) {
        if let position = firstIndex(of: replica) { remove(at: position) }
    }
}
