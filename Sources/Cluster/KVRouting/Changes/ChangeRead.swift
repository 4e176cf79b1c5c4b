import KVBase
import KVRequests

/// Asks one node to read the changes of some shards from its local replicas.
package struct ChangeRead: Sendable, Equatable {
    struct Start: Sendable, Equatable {
        var shard: ShardID
        /// The read returns the changes after this revision.
        var after: UInt64 = 0
        /// A revision that the caller believes the shard has reached; a replica that is behind catches up first.
        var reached: UInt64 = 0
    }

    /// The starting point in each shard.
    ///
    /// The shards are read in this order until the `bytesMax` budget is used up.
    var starts: [Start]
    /// The number of shards in the caller's map; nil before any split.
    ///
    /// The count tells the receiver which splits the caller knows, and so which slots the caller expects in each shard.
    var shardCount: Int?
    var filter = ChangeFilter.all
    /// The maximum number of events per shard; 0 asks only for the oldest and newest revisions.
    var eventsMax = 0
    /// The maximum number of bytes to read, summed over all shards.
    var bytesMax = ChangeLimits.pageBytesMax
    var wantsValues = false
    /// Whether the replica must first apply everything that its group has committed.
    var isLinearizable = false
    /// How long the replica may delay its answer while it waits for one of the shards to change.
    var holdMilliseconds: UInt64 = 0

    static let holdMillisecondsMax: UInt64 = 1_000

    var shards: [ShardID] { starts.map(\.shard) }

    /// Whether the shard was split, and the caller's shard map does not include that split.
    func predatesSplit(of shard: ShardID, in ranges: ShardRanges) -> Bool {
        ranges.isSplit(shard, since: shardCount ?? ranges.initialCount)
    }
}

extension ShardRanges {
    /// The value of `ChangeRead.shardCount` for a read that is based on these ranges.
    var countAfterSplits: Int? { splits.isEmpty ? nil : count }
}

extension ServiceError {
    /// Tells the caller of a `ChangeFetch` to read again with the present shard map.
    static let shardsChanged = ServiceError(.unavailable, "the shards changed while their changes were read; try again")

    static let splitIsUnknown = ServiceError(
        .unavailable,
        "this node has not learnt of a shard's split yet; try again, or use another node"
    )
}

/// One shard's part of the answer to a `ChangeRead`.
package struct ShardChanges: Sendable, Equatable {
    var shard: ShardID
    /// The revision after which the shard's change history is complete.
    var floor: UInt64
    /// The shard's latest revision on the replica that answered.
    var newest: UInt64
    /// The last revision that was read; `events` contains every matching change up to and including it.
    var through: UInt64
    /// Whether some of the requested changes were already deleted, in which case nothing was read.
    var isCompacted = false
    var events: [ChangeEvent] = []
}
