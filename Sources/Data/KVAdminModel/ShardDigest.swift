package import KVBase

/// The key count and content hash of one shard on one node, for comparing replicas.
public struct ShardDigest: Sendable, Equatable, Codable {
    /// The id of the shard's group.
    public var group: String
    /// The shard's id.
    public var shard: String
    /// The replica's applied index when the digest was computed.
    public var appliedIndex: UInt64
    /// The number of keys in the shard.
    public var keys: UInt64
    /// A hash over keys, versions, expiries and values, 16 hexadecimal digits.
    public var hash: String
    /// How many nodes must hold the shard; nil if every node holds every shard.
    public var replicas: Int?
    /// How many shards the cluster has; set together with `replicas`.
    public var shardCount: Int?

    private enum CodingKeys: String, LenientKey {
        case group, shard, appliedIndex, keys, hash, replicas, shardCount
    }

    package init(group: GroupID, shard: ShardID, appliedIndex: LogIndex, keys: UInt64, hash: UInt64) {
        self.group = group.description
        self.shard = shard.description
        self.appliedIndex = appliedIndex
        self.keys = keys
        self.hash = hexadecimal(hash)
    }
}

extension ShardDigest: OmitsNulls {}
