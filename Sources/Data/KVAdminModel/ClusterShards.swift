package import KVBase

/// The shards and the groups that own them, as one node knows it.
public struct ClusterShards: Sendable, Equatable, Codable {
    /// A shard.
    public struct Shard: Sendable, Equatable, Codable {
        /// Its number.
        public var shard: String
        /// Its first slot.
        public var firstSlot: Int
        /// Its last slot.
        public var lastSlot: Int
        /// The group that owns it.
        public var group: String
        /// The count of its ownerships and of the attempts to move it.
        public var epoch: UInt64
        /// Where it is to go; nil where it stays.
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

    /// The node that takes changes, where known.
    public var leader: String?
    /// The groups that can own shards.
    public var groups: [String]
    /// The number that the next group gets; nil if the node does not say.
    public var nextGroup: String?
    /// The shards by number.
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

/// A shard that goes, or would go, from one group to another.
public struct ShardMove: Sendable, Equatable, Codable {
    /// The shard.
    public var shard: String
    /// The group that owns it.
    public var from: String
    /// The group that is to own it.
    public var to: String

    package init(shard: ShardID, from: GroupID, to: GroupID) {
        self.shard = shard.description
        self.from = from.description
        self.to = to.description
    }
}
