package import KVBase

package enum ConfigurationRefusal: Error, Sendable, Equatable, CustomStringConvertible {
    /// The change enters a joint configuration, but the group is already in one.
    case alreadyJoint
    /// The change tries to exit a joint configuration, but the group is not in one.
    case notJoint
    /// Simple changes are not allowed in a joint configuration.
    case simpleInJoint
    /// The current configuration has no voters.
    case noVoterToStartFrom
    /// Nobody would be left to vote.
    case removesAllVoters
    /// A simple change touched more than one voter.
    case changesSeveralVoters
    /// An earlier change, at this index, is not applied yet.
    case pending(LogIndex)
    case undecodable

    package var description: String {
        switch self {
        case .alreadyJoint: "config is already joint"
        case .notJoint: "can't leave a non-joint config"
        case .simpleInJoint: "can't apply simple config change in joint config"
        case .noVoterToStartFrom: "can't make a zero-voter config joint"
        case .removesAllVoters: "removed all voters"
        case .changesSeveralVoters: "more than one voter changed without entering joint config"
        case .pending(let index): "an earlier change at index \(index) is not applied yet"
        case .undecodable: "the change cannot be decoded"
        }
    }
}

/// Applies configuration changes as pure functions, so that all replicas reach the same configuration.
package enum ConfigurationChanger {
    /// The configuration after `change`.
    /// - Throws: why the change does not apply to `configuration`.
    package static func apply(
        _ change: ConfigurationChange,
        to configuration: Configuration
    ) throws(ConfigurationRefusal) -> Configuration {
        if change.leavesJoint { return try leaveJoint(configuration) }
        if change.entersJoint {
            return try enterJoint(configuration, automatically: change.leavesAutomatically, change.items)
        }
        return try simple(configuration, change.items)
    }

    /// Adds or removes at most one voter, and any number of learners.
    /// - Throws: `simpleInJoint`, `removesAllVoters` or `changesSeveralVoters`.
    package static func simple(
        _ configuration: Configuration,
        _ items: [ConfigurationChange.Item]
    ) throws(ConfigurationRefusal) -> Configuration {
        guard !configuration.isJoint else { throw .simpleInJoint }
        var result = configuration
        try carryOut(items, &result)
        let before = Set(configuration.voters)
        guard before.symmetricDifference(result.voters).count <= 1 else { throw .changesSeveralVoters }
        return result
    }

    /// Enters a joint configuration: copies the current voters to `outgoing`, and then applies `items`.
    /// - Throws: `alreadyJoint`, `noVoterToStartFrom` or `removesAllVoters`.
    package static func enterJoint(
        _ configuration: Configuration,
        automatically: Bool,
        _ items: [ConfigurationChange.Item]
    ) throws(ConfigurationRefusal) -> Configuration {
        guard !configuration.isJoint else { throw .alreadyJoint }
        guard !configuration.voters.isEmpty else { throw .noVoterToStartFrom }
        var result = configuration
        result.outgoing = configuration.voters
        try carryOut(items, &result)
        result.leavesAutomatically = automatically
        return result
    }

    /// Drops the outgoing voters, and turns `learnersNext` into learners.
    /// - Throws: `notJoint`.
    package static func leaveJoint(_ configuration: Configuration) throws(ConfigurationRefusal) -> Configuration {
        guard configuration.isJoint else { throw .notJoint }
        return Configuration(
            voters: configuration.voters,
            learners: configuration.learners + configuration.learnersNext
        )
    }

    private static func carryOut(
        _ items: [ConfigurationChange.Item],
        _ configuration: inout Configuration
    ) throws(ConfigurationRefusal) {
        for item in items where item.replica.rawValue != 0 {
            let replica = item.replica
            switch item.step {
            case .addVoter:
                configuration.learners.removeSorted(replica)
                configuration.learnersNext.removeSorted(replica)
                configuration.voters.insertSorted(replica)
            case .addLearner:
                configuration.voters.removeSorted(replica)
                // An outgoing voter cannot also be a learner, so its demotion waits until the joint configuration ends.
                if configuration.outgoing.contains(replica) {
                    configuration.learnersNext.insertSorted(replica)
                } else {
                    configuration.learners.insertSorted(replica)
                }
            case .remove:
                configuration.voters.removeSorted(replica)
                configuration.learners.removeSorted(replica)
                configuration.learnersNext.removeSorted(replica)
            case .update:
                break
            }
        }
        guard !configuration.voters.isEmpty else { throw .removesAllVoters }
    }
}
