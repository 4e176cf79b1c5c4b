package import KVBase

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
