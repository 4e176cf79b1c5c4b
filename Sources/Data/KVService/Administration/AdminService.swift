package import KVAdminModel
package import KVBase
package import KVRequests

/// Lists and changes the cluster's members.
///
/// Only the leader of group 0 accepts changes; other nodes answer `notLeader` and name the leader. A change only
/// records the desired state, which each group's leader then reconciles. Callers can poll `members` for progress.
/// Repeating a change is not an error. Thread-safe.
package protocol AdminService: AnyObject, Sendable {
    /// Lists the members as this node sees them.
    func members(completion: @escaping @Sendable (Result<ClusterMembers, ServiceError>) -> Void)
    /// Records a membership change, and completes when it is committed, before it is carried out.
    ///
    /// The result is false if nothing needed to change.
    func change(_ change: MemberChange, completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void)
    /// Transfers the leadership of `group`, or of all groups that this node leads.
    ///
    /// If `node` is nil, the best candidate is chosen. Completes when the transfers have finished or timed out.
    func transferLeadership(
        of group: GroupID?,
        to node: NodeID?,
        completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    )
    /// Stops this node gracefully after responding.
    ///
    /// Unless `force` is true, the request is refused if the remaining nodes would not form a majority.
    func stopNode(force: Bool, completion: @escaping @Sendable (ServiceError?) -> Void)
}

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
