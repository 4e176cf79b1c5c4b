package import KVBase

/// Decides whether a group keeps its majority without a given node, based on the health of its voters.
package struct GroupQuorum {
    package enum Fitness: Equatable {
        case fit
        case unreachable
        /// The node is connected but cannot take over.
        ///
        /// The string gives the reason, and follows the words "node N" in error messages.
        case lacking(String)
    }

    /// The ways in which a group can lose a voter.
    package enum Loss {
        /// The voter stops, but remains in the configuration.
        case stopped
        /// The voter is removed from the configuration, so the group shrinks.
        case removed
        /// The voter works until another node has taken its place.
        case moved
    }

    package let group: GroupID
    package let voters: [(node: NodeID, fitness: Fitness)]

    package init(group: GroupID, voters: [(node: NodeID, fitness: Fitness)]) {
        (self.group, self.voters) = (group, voters)
    }

    /// Explains why losing `node` would leave the group without a majority.
    ///
    /// Returns nil if the majority would survive, or if the node is not one of the group's voters.
    package func refusal(of loss: Loss, _ node: NodeID) -> String? {
        guard voters.contains(where: { $0.node == node }) else { return nil }
        let rest = voters.filter { loss == .moved || $0.node != node }
        let fit = rest.filter { $0.fitness == .fit }.map(\.node)
        let count = loss == .removed ? rest.count : voters.count
        guard fit.count * 2 <= count else { return nil }
        let lacks = Self.lacks(of: rest)
        let has = "group \(group) has \(count) voter\(count == 1 ? "" : "s"), of which"
        let can = lacks.isEmpty ? "can be reached" : "could take over"
        let (left, majority) = ("\(fit.count)\(Self.names(fit))", "a majority is \(count / 2 + 1)\(lacks)")
        switch loss {
        case .removed: return "without node \(node), \(has) \(left) \(can); \(majority)"
        case .moved:
            return "the replica on node \(node) cannot be moved: \(has) \(left) \(can); \(majority)."
                + " Start the other nodes, or run 'kvctl group recover \(group)' if they are lost"
        case .stopped:
            let now = voters.filter { $0.fitness == .fit }.map(\.node)
            return "\(has) \(now.count)\(Self.names(now)) \(can) now, and \(left) without node \(node); \(majority)"
        }
    }

    /// The ids in parentheses; empty if there are none.
    static func names(_ ids: [NodeID]) -> String {
        ids.isEmpty ? "" : " (\(ids.map(\.description).joined(separator: ", ")))"
    }

    /// A suffix for error messages that says why each connected voter could not take over.
    package static func lacks(of voters: [(node: NodeID, fitness: Fitness)]) -> String {
        let texts = voters.compactMap { voter -> String? in
            if case .lacking(let text) = voter.fitness { "node \(voter.node) \(text)" } else { nil }
        }
        return texts.isEmpty ? "" : ": " + texts.joined(separator: ", ")
    }
}
