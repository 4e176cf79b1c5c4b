package import KVBase

/// A snapshot that a node holds for a backup, until it is released or left unread for too long.
public struct HeldSnapshot: Codable, Equatable, Sendable {
    /// A file of a tablet.
    public struct File: Codable, Equatable, Sendable {
        /// The file's name.
        public let name: String
        /// The file's size in bytes.
        public let size: UInt64

        package init(name: String, size: UInt64) {
            self.name = name
            self.size = size
        }
    }

    /// The id of a batch of transactions across groups.
    public struct Round: Codable, Equatable, Sendable {
        /// The generation of the round's coordinator.
        public let generation: UInt64
        /// The round's position in its generation.
        public let counter: UInt64

        package init(generation: UInt64, counter: UInt64) { (self.generation, self.counter) = (generation, counter) }
    }

    /// A range of hash slots.
    public struct Slots: Codable, Equatable, Sendable {
        /// The lowest slot.
        public let first: Int
        /// The highest slot.
        public let last: Int

        package init(_ range: Range<Int>) { (first, last) = (range.lowerBound, range.upperBound - 1) }

        /// Nil if the decoded numbers are not a range of slots.
        package var range: Range<Int>? { 0 <= first && first <= last && last < Slot.count ? first..<last + 1 : nil }
    }

    /// One shard's files and state.
    public struct Tablet: Codable, Equatable, Sendable {
        /// The shard.
        public let shard: UInt32
        /// The shard's ownership epoch.
        public let epoch: UInt64
        /// The tablet's directory on the node.
        ///
        /// Tables with the same directory, name and size are identical.
        public let directory: String
        /// The index of the last log entry that affected the shard.
        public let appliedIndex: UInt64
        /// The shard's revision counter.
        public let revision: UInt64
        /// The latest timestamp that a leader logged, in milliseconds since 1970.
        public let loggedTimeMs: UInt64
        /// A running hash of all mutations that were applied to the shard.
        public let chainedHash: String
        /// The shard's files.
        public let files: [File]
        /// The last round that locked the shard, or for shard 0 the newest closed round; nil if there was none.
        public let lastRound: Round?
        /// The shard's slots; nil if they have not changed since the cluster was created.
        public let slots: Slots?
        /// True if the shard has an etcd keyspace, and otherwise nil.
        public let hasEtcd: Bool?
        /// True if the shard has stored a string in pages, and otherwise nil.
        public let hasLongStrings: Bool?

        package init(
            shard: ShardID,
            epoch: Epoch,
            directory: String,
            appliedIndex: UInt64,
            revision: UInt64,
            loggedTime: UInt64,
            chainedHash: UInt64,
            files: [File],
            lastRound: Round?,
            slots: Range<Int>? = nil,
            hasEtcd: Bool = false,
            hasLongStrings: Bool = false
        ) {
            self.shard = shard.rawValue
            self.epoch = epoch.rawValue
            self.directory = directory
            self.appliedIndex = appliedIndex
            self.revision = revision
            self.loggedTimeMs = loggedTime
            self.chainedHash = hexadecimal(chainedHash)
            self.files = files
            self.lastRound = lastRound
            self.slots = slots.map(Slots.init)
            self.hasEtcd = hasEtcd ? true : nil
            self.hasLongStrings = hasLongStrings ? true : nil
        }
    }

    /// A group's shards, all captured at the same log index.
    public struct Group: Codable, Equatable, Sendable {
        /// The group.
        public let group: UInt32
        /// The applied log index at which the shards were captured.
        public let index: UInt64
        /// The term of the entry at `index`.
        public let term: UInt64
        /// The shards.
        public let tablets: [Tablet]

        package init(id: GroupID, index: UInt64, term: UInt64, tablets: [Tablet]) {
            self.group = id.rawValue
            self.index = index
            self.term = term
            self.tablets = tablets
        }
    }

    /// The id for reading and releasing the snapshot.
    public let id: String
    /// The cluster.
    public let cluster: String
    /// The node.
    public let node: String
    /// The random id of the node's data directory.
    public let incarnation: String
    /// How many shards the cluster has.
    public let shardCount: Int
    /// How many shards the cluster had when it was created; nil if the node knows of no split.
    public let initialShardCount: Int?
    /// Whether all shards were captured at the same point in time.
    public let fenced: Bool
    /// The number of replicas of each group; nil if placement is off.
    public let replicas: Int?
    /// The groups that own shards.
    public let groups: [Group]

    /// Whether a transaction across groups has used any of the shards.
    package var hasRounds: Bool { groups.contains { $0.tablets.contains { $0.lastRound != nil } } }

    package var hasEtcd: Bool { groups.contains { $0.tablets.contains { $0.hasEtcd == true } } }

    package var hasLongStrings: Bool { groups.contains { $0.tablets.contains { $0.hasLongStrings == true } } }

    package init(
        id: String,
        cluster: ClusterID,
        node: NodeID,
        incarnation: Incarnation,
        shardCount: Int,
        initialShardCount: Int? = nil,
        isFenced: Bool,
        groups: [Group],
        replicas: Int?
    ) {
        self.id = id
        self.cluster = cluster.description
        self.node = node.description
        self.incarnation = incarnation.description
        self.shardCount = shardCount
        self.initialShardCount = initialShardCount
        self.fenced = isFenced
        self.replicas = replicas
        self.groups = groups
    }
}

extension HeldSnapshot: OmitsNulls {}

extension HeldSnapshot.Tablet: OmitsNulls {}

/// Applied entries of a group's log.
public struct LogPiece: Equatable, Sendable {
    /// The index of the last returned entry; one less than the requested index if there are no entries.
    public let last: UInt64
    /// The node's applied index.
    public let applied: UInt64
    /// The entries, encoded like a `raftEntries` record (docs/formats/log.md); empty if there are none.
    public let bytes: [UInt8]
    /// Whether an entry splits a shard; only the node that reads its own log sets this.
    package let hasSplits: Bool

    package init(last: UInt64, applied: UInt64, bytes: [UInt8], hasSplits: Bool = false) {
        self.last = last
        self.applied = applied
        self.bytes = bytes
        self.hasSplits = hasSplits
    }
}
