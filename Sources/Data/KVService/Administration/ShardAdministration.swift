package import KVAdminModel
package import KVBase
package import KVRequests

/// What an administrator may ask of groups and shards.
///
/// As with members, changes are taken by the leader of group 0 alone and are aims that are written down: who asked may go away. Any thread.
package protocol ShardAdministration: AnyObject, Sendable {
    /// The groups, and who owns which shard, as this node knows it.
    func shards(completion: @escaping @Sendable (Result<ClusterShards, ServiceError>) -> Void)
    /// Adds a group with a replica on every node, which owns no shard yet; answered with its number once that is committed.
    ///
    /// `group` is the number that it is to have: the next one, or one that is there already, so that asking twice adds one. The cluster's
    /// feature level rises where it has to: all members must support it.
    func addGroup(_ group: GroupID?, completion: @escaping @Sendable (Result<GroupID, ServiceError>) -> Void)
    /// Writes down which shards are to go where; answered with these moves once that is committed, not once they are carried out. With
    /// `isDryRun` it only says which they would be.
    func place(
        _ change: ShardChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<[ShardReassignment], ServiceError>) -> Void
    )
}

/// A change of which groups own which shards.
package enum ShardChange: Sendable, Equatable {
    /// One shard goes to a group; where it is on its way elsewhere and the group has it still, it stays.
    case move(ShardID, to: GroupID)
    /// A group gets its share of the shards.
    case join(GroupID)
    /// A group gives all its shards to the others.
    case leave(GroupID)
    /// The groups that own shards come to own equally many.
    case rebalance
}

/// A shard that goes, or is to go, from one group to another.
package struct ShardReassignment: Sendable, Equatable {
    /// The shard.
    package var shard: ShardID
    /// The group that owns it.
    package var source: GroupID
    /// The group that is to own it.
    package var target: GroupID

    /// A shard on its way.
    package init(_ shard: ShardID, from source: GroupID, to target: GroupID) {
        self.shard = shard
        self.source = source
        self.target = target
    }
}
