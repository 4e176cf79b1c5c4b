import KVBase
import KVRequests

/// A read of some shards' changes that one node is asked to run on its own replicas.
struct ChangeRead: Sendable, Equatable {
    struct Start: Sendable, Equatable {
        var shard: ShardID
        /// The changes after this revision are wanted.
        var after: UInt64 = 0
        /// A revision that the caller believes the shard has reached; a replica that is behind catches up first.
        var reached: UInt64 = 0
    }

    /// In the order in which the shards get their share of `bytesMax`.
    var starts: [Start]
    var filter = ChangeFilter.all
    /// The limit per shard; 0 asks only for the oldest and newest revisions.
    var eventsMax = 0
    /// The limit for all shards together.
    var bytesMax = ChangeLimits.pageBytesMax
    var wantsValues = false
    /// Whether the replica must first apply everything that its group has committed.
    var isLinearizable = false
    /// How long the answer may be held while no shard has changed.
    var holdMilliseconds: UInt64 = 0

    static let holdMillisecondsMax: UInt64 = 1_000

    var shards: [ShardID] { starts.map(\.shard) }
}

/// One shard's part of the answer to a `ChangeRead`.
struct ShardChanges: Sendable, Equatable {
    var shard: ShardID
    /// The oldest revision after which all changes are kept.
    var floor: UInt64
    /// The revision of the replica that answered.
    var newest: UInt64
    /// `events` are all matching changes from the start through this revision.
    var through: UInt64
    /// Whether changes after the start are gone, so that none were read.
    var isCompacted = false
    var events: [ChangeEvent] = []
}
