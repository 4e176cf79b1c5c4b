package import KVBase

/// How a node stands, as its `/status` says.
public struct NodeStatus: Sendable, Equatable, Codable {
    /// One group's replica on the node.
    public struct Group: Sendable, Equatable, Codable {
        /// The group.
        public var id: String
        /// The node's replica in it.
        public var replica: String
        /// `leader`, `follower` or `candidate`.
        public var role: String
        /// Its term.
        public var term: UInt64
        /// The node that leads it, where known.
        public var leader: String?
        /// The highest index known to be committed.
        public var commitIndex: UInt64
        /// The highest index applied.
        public var appliedIndex: UInt64
        /// The first index in the log.
        public var firstIndex: UInt64
        /// The last index in the log.
        public var lastIndex: UInt64
        /// The bytes that its entries take in the log.
        public var logBytes: UInt64
        /// On the leader: how many entries each other node is behind.
        public var lag: [String: UInt64]
        /// The shards it holds.
        public var shards: [String]

        private enum CodingKeys: String, LenientKey {
            case id, replica, role, term, leader, commitIndex, appliedIndex, firstIndex, lastIndex, logBytes, lag,
                shards
        }

        package init(
            id: GroupID,
            replica: ReplicaID,
            role: Role,
            term: Term,
            leader: NodeID?,
            commitIndex: LogIndex,
            appliedIndex: LogIndex,
            firstIndex: LogIndex,
            lastIndex: LogIndex,
            logBytes: UInt64,
            lag: [NodeID: UInt64],
            shards: [ShardID]
        ) {
            self.id = id.description
            self.replica = replica.description
            self.role = role.rawValue
            self.term = term
            self.leader = leader?.description
            self.commitIndex = commitIndex
            self.appliedIndex = appliedIndex
            self.firstIndex = firstIndex
            self.lastIndex = lastIndex
            self.logBytes = logBytes
            self.lag = Dictionary(uniqueKeysWithValues: lag.map { ($0.key.description, $0.value) })
            self.shards = shards.map(\.description)
        }
    }

    /// Where a group runs, whether or not the node has a replica of it.
    public struct GroupLocation: Sendable, Equatable, Codable {
        /// The group.
        public var id: String
        /// The node that leads it, if known.
        public var leader: String?
        /// The leader's term; 0 if unknown.
        public var term: UInt64
        /// The nodes that hold its data.
        public var nodes: [String]
        /// How many replicas vote; during a membership change, the smaller of the old and new counts.
        package var voterCount = 0

        private enum CodingKeys: String, LenientKey {
            case id, leader, term, nodes
        }

        package init(id: GroupID, leader: NodeID?, term: Term, nodes: [NodeID], voterCount: Int) {
            self.id = id.description
            self.leader = leader?.description
            self.term = term
            self.nodes = nodes.map(\.description)
            self.voterCount = voterCount
        }
    }

    /// Another node as this one sees it.
    public struct Peer: Sendable, Equatable, Codable {
        /// The node.
        public var id: String
        /// Whether a connection stands.
        public var isConnected: Bool
        /// Its addresses for clients by edge, `resp` and `http`.
        public var addresses: [String: String]

        private enum CodingKeys: String, LenientKey {
            case id
            case isConnected = "connected"
            case addresses
        }

        package init(id: NodeID, isConnected: Bool, addresses: [String: String]) {
            self.id = id.description
            self.isConnected = isConnected
            self.addresses = addresses
        }
    }

    /// What storage did since the process started.
    public struct Storage: Sendable, Equatable, Codable {
        /// Memtables written to tables.
        public var flushes: UInt64 = 0
        /// Compactions finished.
        public var compactions: UInt64 = 0
        /// Log segments removed.
        public var logCuts: UInt64 = 0
        /// Tables now.
        public var tables: UInt64 = 0
        /// Bytes of tables now.
        public var tableBytes: UInt64 = 0
        /// Snapshots installed from a peer.
        public var snapshotsInstalled: UInt64 = 0
        /// The size of all tables and active memtables, including deleted data that is not compacted yet.
        package var dataBytes: UInt64 = 0
        /// How many expired keys were removed or replaced.
        package var expiredKeys: UInt64 = 0

        private enum CodingKeys: String, LenientKey {
            case flushes, compactions, logCuts, tables, tableBytes, snapshotsInstalled
        }

        /// Nothing done.
        public init() {}
    }

    /// A disk that the node writes to.
    public struct Disk: Sendable, Equatable, Codable {
        /// What it holds: `data`, `log`.
        public var place: String
        /// How many bytes were free a few seconds ago.
        public var freeBytes: UInt64
        /// How many it has.
        public var sizeBytes: UInt64

        private enum CodingKeys: String, LenientKey {
            case place, freeBytes, sizeBytes
        }

        package init(place: String, freeBytes: UInt64, sizeBytes: UInt64) {
            self.place = place
            self.freeBytes = freeBytes
            self.sizeBytes = sizeBytes
        }
    }

    /// A group's snapshot that another node gets from this one, or needs and does not get.
    public struct Snapshot: Sendable, Equatable, Codable {
        /// The group.
        public var group: String
        /// The node that it is for.
        public var node: String
        /// How many bytes it has; 0 before it is made.
        public var totalBytes: UInt64
        /// How many of them are there.
        public var arrivedBytes: UInt64
        /// How many of those were there before, from an earlier transfer.
        public var reusedBytes: UInt64
        /// How fast they arrive, since the transfer began.
        public var bytesPerSecond: UInt64
        /// Why nothing is sent; empty where it is.
        public var problem: String

        private enum CodingKeys: String, LenientKey {
            case group, node, totalBytes, arrivedBytes, reusedBytes, bytesPerSecond, problem
        }

        package init(
            group: GroupID,
            node: NodeID,
            totalBytes: UInt64,
            arrivedBytes: UInt64,
            reusedBytes: UInt64,
            bytesPerSecond: UInt64,
            problem: String
        ) {
            self.group = group.description
            self.node = node.description
            self.totalBytes = totalBytes
            self.arrivedBytes = arrivedBytes
            self.reusedBytes = reusedBytes
            self.bytesPerSecond = bytesPerSecond
            self.problem = problem
        }
    }

    /// The values of `Group.role`.
    package enum Role: String, Sendable {
        case follower, candidate, leader
    }

    /// Consecutive slots that one group serves, including `last`.
    package struct SlotRange: Sendable, Equatable {
        package var first: Int
        package var last: Int
        package var group: GroupID

        package init(first: Int, last: Int, group: GroupID) {
            self.first = first
            self.last = last
            self.group = group
        }
    }

    /// The node.
    public var node: String
    /// Its cluster.
    public var cluster: String
    /// The life of its data directory.
    public var incarnation: String
    /// The program's version.
    public var softwareVersion: String
    /// Whether it serves.
    public var isReady: Bool
    /// Whether the cluster removed it, so that it takes no part any more and its other members here are of then.
    public var isRemoved: Bool = false
    /// What an operator should look at.
    public var alarms: [String]
    /// Its groups.
    public var groups: [Group]
    /// All groups of the cluster; empty if the node runs an older version.
    public var locations: [GroupLocation] = []
    /// The other nodes.
    public var peers: [Peer]
    /// What storage did.
    public var storage: Storage
    /// Its disks; empty where it does not say.
    public var disks: [Disk] = []
    /// Snapshots for other nodes; empty where it does not say.
    public var snapshots: [Snapshot] = []
    /// The group of each slot, in ascending order; empty if unknown.
    package var slotRanges: [SlotRange] = []
    /// The addresses that this node advertises to clients, by protocol.
    package var addresses: [String: String] = [:]

    private enum CodingKeys: String, LenientKey {
        case node, cluster, incarnation
        case softwareVersion = "version"
        case isReady = "ready"
        case isRemoved = "removed"
        case alarms, groups, locations, peers, storage, disks, snapshots
    }

    package init(
        node: NodeID,
        cluster: ClusterID,
        incarnation: Incarnation,
        softwareVersion: String,
        isReady: Bool,
        alarms: [String],
        groups: [Group],
        peers: [Peer],
        storage: Storage
    ) {
        self.node = node.description
        self.cluster = cluster.description
        self.incarnation = incarnation.description
        self.softwareVersion = softwareVersion
        self.isReady = isReady
        self.alarms = alarms
        self.groups = groups
        self.peers = peers
        self.storage = storage
    }
}

extension NodeStatus: CustomResponse {
    func adjust(_ fields: inout ResponseFields) {
        if !isRemoved { fields.omit("removed") }
        if locations.isEmpty { fields.omit("locations") }
    }
}
