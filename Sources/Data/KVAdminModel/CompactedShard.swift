package import KVBase

/// What a compaction did to a node's tablet of a shard.
public struct CompactedShard: Codable, Sendable, Equatable {
    /// The group.
    public let group: String
    /// The shard.
    public let shard: String
    /// The bytes of its tables before.
    public let bytesBefore: UInt64
    /// The bytes of its tables after.
    public let bytesAfter: UInt64

    package init(group: GroupID, shard: ShardID, bytesBefore: UInt64, bytesAfter: UInt64) {
        self.group = group.description
        self.shard = shard.description
        self.bytesBefore = bytesBefore
        self.bytesAfter = bytesAfter
    }
}
