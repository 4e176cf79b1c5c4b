package import KVAdminModel
package import KVBase
package import KVRequests

/// What an administrator may ask of a node: who belongs to the cluster, and changes of that.
///
/// Changes of members are taken by the leader of group 0 alone; any other node answers `notLeader` with where it is. A change is
/// only an aim that is written down: the leaders of the groups pursue it step by step, and whoever asked may go away, come back and
/// look at `members`. Asking for the same again is no error. Any thread.
package protocol AdminService: AnyObject, Sendable {
    /// Who belongs to the cluster, as this node knows it.
    func members(completion: @escaping @Sendable (Result<ClusterMembers, ServiceError>) -> Void)
    /// Writes down a change of the members; answered once it is committed, not once it is carried out.
    ///
    /// False where things stand so already, and nothing was changed.
    func change(_ change: MemberChange, completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void)
    /// Hands over the leadership of the groups that this node leads (of one, where named), to `node` or to who is best placed;
    /// answered when others lead or that did not come about in time.
    func transferLeadership(
        of group: GroupID?,
        to node: NodeID?,
        completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    )
    /// Stops this node gracefully, after the answer; `force` also where the others are no majority.
    func stopNode(force: Bool, completion: @escaping @Sendable (ServiceError?) -> Void)
}

/// A change of who belongs to the cluster.
package enum MemberChange: Sendable, Equatable {
    /// A new host: a learner first, a voter once it has caught up, unless it is to stay a learner.
    case add(NodeID, peerAddress: String, staysLearner: Bool)
    /// A learner becomes a voter.
    case promote(NodeID)
    /// A host leaves every group.
    case remove(NodeID)
    /// A host takes another's place, in one step; the same id where the host lost its data.
    ///
    /// That it did is believed where `isKnownLost`, and else where a host with a new data directory asks for its place.
    case replace(NodeID, by: NodeID, peerAddress: String, isKnownLost: Bool = true)
}
