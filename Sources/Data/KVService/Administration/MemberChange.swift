package import KVBase

package enum MemberChange: Sendable, Equatable {
    /// Adds a node as a learner.
    ///
    /// It becomes a voter once it has caught up, unless `staysLearner` is set.
    case add(NodeID, peerAddress: String, staysLearner: Bool)
    /// Makes a learner a voter.
    case promote(NodeID)
    /// Removes a node from every group.
    case remove(NodeID)
    /// Replaces a node in one step.
    ///
    /// To replace a node that lost its data, pass the same id for the old and the new node. In that case, either set
    /// `isKnownLost` or first let the node ask to join with a new data directory.
    case replace(NodeID, by: NodeID, peerAddress: String, isKnownLost: Bool = true)
}
