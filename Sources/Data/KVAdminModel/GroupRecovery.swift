package import KVBase

/// The replica from which a group continues after losing its majority.
public struct GroupRecovery: Sendable, Equatable, Codable {
    /// Whether the recovery was ordered, not just previewed.
    public var accepted: Bool
    /// The node of the surviving replica.
    public var survivor: String
    /// The end of the survivor's log; later entries are lost.
    public var lastIndex: UInt64
    /// The time of that entry in milliseconds since 1970; 0 if it is unknown.
    public var lastTimeMs: UInt64
    /// The nodes that will delete their replicas.
    public var discarded: [String]
    /// The group's shards.
    public var shards: [String]

    package init(
        accepted: Bool,
        survivor: NodeID,
        lastIndex: LogIndex,
        lastTimeMs: UInt64,
        discarded: [NodeID],
        shards: [ShardID]
    ) {
        self.accepted = accepted
        self.survivor = survivor.description
        self.lastIndex = lastIndex
        self.lastTimeMs = lastTimeMs
        self.discarded = discarded.map(\.description)
        self.shards = shards.map(\.description)
    }
}
