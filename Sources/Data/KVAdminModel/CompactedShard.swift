package import KVBase

/// The result of compacting one shard on one node.
public struct CompactedShard: Codable, Sendable, Equatable {
    /// The group.
    public let group: String
    /// The shard.
    public let shard: String
    /// The size of the shard's tables before the compaction.
    public let bytesBefore: UInt64
    /// The size of the shard's tables after the compaction.
    public let bytesAfter: UInt64

    package init(group: GroupID, shard: ShardID, bytesBefore: UInt64, bytesAfter: UInt64) {
        self.group = group.description
        self.shard = shard.description
        self.bytesBefore = bytesBefore
        self.bytesAfter = bytesAfter
    }
}
