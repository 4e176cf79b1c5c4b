package import KVBase

/// The result of recovering a group that lost its majority: which replica survives, and what is lost.
public struct GroupRecovery: Sendable, Equatable, Codable {
    /// Whether the recovery will be carried out; false for a dry run.
    public var accepted: Bool
    /// The node of the surviving replica.
    public var survivor: String
    /// The end of the survivor's log; later entries are lost.
    public var lastIndex: UInt64
    /// The time of the entry at `lastIndex`, in milliseconds since 1970; 0 if unknown.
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
