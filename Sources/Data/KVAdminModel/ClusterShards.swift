package import KVBase

/// The shards and the groups that own them, as one node sees them.
public struct ClusterShards: Sendable, Equatable, Codable {
    /// A shard.
    public struct Shard: Sendable, Equatable, Codable {
        /// The shard's number.
        public var shard: String
        /// The shard's first slot.
        public var firstSlot: Int
        /// The shard's last slot.
        public var lastSlot: Int
        /// The group that owns the shard.
        public var group: String
        /// The ownership epoch, which starts at 1 and increases with every split and every attempt to move the shard.
        public var epoch: UInt64
        /// The destination group; nil if the shard is not moving.
        public var movingTo: String?

        package init(id: ShardID, slots: Range<Int>, group: GroupID, epoch: Epoch, target: GroupID?) {
            self.shard = id.description
            self.firstSlot = slots.lowerBound
            self.lastSlot = slots.upperBound - 1
            self.group = group.description
            self.epoch = epoch.rawValue
            self.movingTo = target?.description
        }
    }

    /// The leader of group 0, which accepts shard changes; nil if unknown.
    public var leader: String?
    /// The groups that can own shards.
    public var groups: [String]
    /// The number of the next new group, if known.
    ///
    /// Numbers of removed groups are not reused.
    public var nextGroup: String?
    /// All shards, sorted by shard number; after a split, that is not the order of their slots.
    public var shards: [Shard]

    package init(leader: NodeID?, groups: [GroupID], shards: [Shard]) {
        self.leader = leader?.description
        self.groups = groups.map(\.description)
        self.shards = shards
    }
}

extension ClusterShards: CustomResponse {
    func adjust(_ fields: inout ResponseFields) {
        if nextGroup == nil { fields.omit("nextGroup") }
    }
}

/// A shard's planned or ongoing move between two groups.
public struct ShardMove: Sendable, Equatable, Codable {
    /// The shard.
    public var shard: String
    /// The source group.
    public var from: String
    /// The destination group.
    public var to: String

    package init(shard: ShardID, from: GroupID, to: GroupID) {
        self.shard = shard.description
        self.from = from.description
        self.to = to.description
    }
}

/// The division of a shard's slots into two halves.
public struct ShardHalves: Sendable, Equatable, Codable {
    /// The shard that is split, and keeps the slots below `cut`.
    public var shard: String
    /// The shard that takes the other slots, in the same group.
    public var newShard: String
    /// The first slot of the lower half.
    public var firstSlot: Int
    /// The first slot of the upper half.
    public var cut: Int
    /// The last slot of the upper half.
    public var lastSlot: Int

    package init(_ split: ShardSplit) {
        (shard, newShard) = (split.shard.description, split.upper.description)
        (firstSlot, cut, lastSlot) = (split.slots.lowerBound, split.cut, split.slots.upperBound - 1)
    }
}
