package import KVBase
package import KVRequests

/// Recovers a data group that has permanently lost its majority.
///
/// Only the leader of group 0 accepts the request. Any thread.
package protocol GroupRecoveryService: AnyObject, Sendable {
    /// Chooses the best surviving replica; unless `isDryRun` is set, the group then continues from that replica alone.
    func recoverGroup(
        _ group: GroupID,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<GroupRecovery, ServiceError>) -> Void
    )
}

/// The replica from which a group continues, and the replicas that are given up.
package struct GroupRecovery: Sendable, Equatable {
    /// The node of the surviving replica.
    package var survivor: NodeID
    /// The end of the survivor's log; later entries are lost.
    package var lastIndex: LogIndex
    /// The time of that entry in milliseconds since 1970; 0 if it is unknown.
    package var lastMilliseconds: UInt64
    /// The nodes that will delete their replicas.
    package var discarded: [NodeID]
    /// The group's shards.
    package var shards: [ShardID]

    /// A recovery with these parts.
    package init(
        survivor: NodeID,
        lastIndex: LogIndex,
        lastMilliseconds: UInt64,
        discarded: [NodeID],
        shards: [ShardID]
    ) {
        self.survivor = survivor
        self.lastIndex = lastIndex
        self.lastMilliseconds = lastMilliseconds
        self.discarded = discarded
        self.shards = shards
    }
}
