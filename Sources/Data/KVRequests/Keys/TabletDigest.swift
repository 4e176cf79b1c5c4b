package import KVBase

/// A summary of one tablet's contents, for comparing replicas.
package struct TabletDigest: Sendable, Equatable {
    package var group: GroupID
    package var shard: ShardID
    /// The tablet's applied index when the digest was computed.
    package var appliedIndex: LogIndex
    /// The number of keys.
    package var keys: UInt64
    /// A hash over keys, versions, expiries and values in key order.
    package var hash: UInt64
    /// How many nodes must hold the shard; nil if every node holds every shard.
    package var replicas: Int?
    /// How many shards the cluster has; set together with `replicas`.
    package var shardCount: Int?

    package init(group: GroupID, shard: ShardID, appliedIndex: LogIndex, keys: UInt64, hash: UInt64) {
        self.group = group
        self.shard = shard
        self.appliedIndex = appliedIndex
        self.keys = keys
        self.hash = hash
    }
}
