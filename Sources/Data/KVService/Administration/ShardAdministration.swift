package import KVAdminModel
package import KVBase
package import KVRequests

/// Adds groups, and moves shards between them.
///
/// Only the leader of group 0 accepts changes. A recorded change is carried out even if the caller disconnects.
/// Thread-safe.
package protocol ShardAdministration: AnyObject, Sendable {
    /// Lists the groups and the owner of each shard, as this node sees them.
    func shards(completion: @escaping @Sendable (Result<ClusterShards, ServiceError>) -> Void)
    /// Adds an empty group with a replica on every node, and returns its number once the change is committed.
    ///
    /// To make retries safe, pass the next unused group number as `group`. If that group already exists, nothing is
    /// added. No other number is accepted.
    ///
    /// If necessary, the cluster's feature level is raised. All members must support the new level.
    func addGroup(_ group: GroupID?, completion: @escaping @Sendable (Result<GroupID, ServiceError>) -> Void)
    /// Records the moves for a change, and returns them once they are committed, before they are carried out.
    ///
    /// A dry run only computes the moves.
    func place(
        _ change: ParsedShardChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<[ShardReassignment], ServiceError>) -> Void
    )

    /// Plans to split a shard at its middle slot, and returns the plan once it is committed, before it is carried out.
    ///
    /// A dry run only checks the plan. If the shard is already being split, that split is returned. The split has
    /// finished once `shards` lists its upper half.
    ///
    /// To make retries safe, pass the `cut` of a dry run. If the shard was already split there, that split is returned.
    func split(
        _ shard: ShardID,
        at cut: Int?,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<ShardSplit, ServiceError>) -> Void
    )
}

/// An administrator's request to move shards, with parsed ids.
package enum ParsedShardChange: Sendable, Equatable {
    /// Moves a shard to a group.
    ///
    /// If that group already owns the shard, any pending move of the shard is aborted.
    case move(ShardID, to: GroupID)
    /// Moves shards to the given group until it has its fair share.
    case join(GroupID)
    /// Moves all of a group's shards to the other groups.
    case leave(GroupID)
    /// Evens out the number of shards among the groups that own any.
    case rebalance
}

/// A shard's planned or ongoing move between two groups.
///
/// The `report` property converts it to the form that operators see.
package struct ShardReassignment: Sendable, Equatable {
    package var shard: ShardID
    package var source: GroupID
    package var target: GroupID

    package init(_ shard: ShardID, from source: GroupID, to target: GroupID) {
        self.shard = shard
        self.source = source
        self.target = target
    }
}
