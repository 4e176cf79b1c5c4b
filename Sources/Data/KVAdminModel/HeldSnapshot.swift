package import KVBase

/// A snapshot that a node holds until it is ended or not read for long.
public struct HeldSnapshot: Codable, Equatable, Sendable {
    /// A file of a tablet.
    public struct File: Codable, Equatable, Sendable {
        /// Its name.
        public let name: String
        /// Its size in bytes.
        public let size: UInt64

        package init(name: String, size: UInt64) {
            self.name = name
            self.size = size
        }
    }

    /// A shard.
    public struct Tablet: Codable, Equatable, Sendable {
        /// The shard.
        public let shard: UInt32
        /// Its ownership epoch.
        public let epoch: UInt64
        /// Its directory in the node: a table of the same name and size in the same directory is the same table.
        public let directory: String
        /// The last entry that concerned it.
        public let appliedIndex: UInt64
        /// Its revision counter.
        public let revision: UInt64
        /// The leader's time that was logged last, in milliseconds since 1970.
        public let loggedTimeMs: UInt64
        /// The hash over all its mutations.
        public let chainedHash: String
        /// Its files.
        public let files: [File]

        package init(
            shard: ShardID,
            epoch: Epoch,
            directory: String,
            appliedIndex: UInt64,
            revision: UInt64,
            loggedTime: UInt64,
            chainedHash: UInt64,
            files: [File]
        ) {
            self.shard = shard.rawValue
            self.epoch = epoch.rawValue
            self.directory = directory
            self.appliedIndex = appliedIndex
            self.revision = revision
            self.loggedTimeMs = loggedTime
            self.chainedHash = hexadecimal(chainedHash)
            self.files = files
        }
    }

    /// A group's shards, all at one index.
    public struct Group: Codable, Equatable, Sendable {
        /// The group.
        public let group: UInt32
        /// The index.
        public let index: UInt64
        /// The term of the entry there.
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

    /// What it is read and ended by.
    public let id: String
    /// The cluster.
    public let cluster: String
    /// The node.
    public let node: String
    /// The life of the node's data directory.
    public let incarnation: String
    /// How many shards the cluster has.
    public let shardCount: Int
    /// Whether it is one moment of the whole cluster.
    public let fenced: Bool
    /// The number of replicas of each group; nil if placement is off.
    public let replicas: Int?
    /// The groups that own shards.
    public let groups: [Group]

    package init(
        id: String,
        cluster: ClusterID,
        node: NodeID,
        incarnation: Incarnation,
        shardCount: Int,
        isFenced: Bool,
        groups: [Group],
        replicas: Int?
    ) {
        self.id = id
        self.cluster = cluster.description
        self.node = node.description
        self.incarnation = incarnation.description
        self.shardCount = shardCount
        self.fenced = isFenced
        self.replicas = replicas
        self.groups = groups
    }
}

extension HeldSnapshot: CustomResponse {
    func adjust(_ fields: inout ResponseFields) {
        fields.omitNulls()
    }
}

/// Applied entries of a group's log.
public struct LogPiece: Equatable, Sendable {
    /// The last of these entries; the index before the first asked for where there is none.
    public let last: UInt64
    /// The last that the node has applied.
    public let applied: UInt64
    /// The entries, as a record of the log holds them.
    public let bytes: [UInt8]

    package init(last: UInt64, applied: UInt64, bytes: [UInt8]) {
        self.last = last
        self.applied = applied
        self.bytes = bytes
    }
}
