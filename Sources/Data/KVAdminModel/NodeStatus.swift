package import KVBase

/// A node's status, as `GET /status` and `kvctl status` report it.
///
/// Fields that are not public are for use within the server, and are not part of the JSON.
public struct NodeStatus: Sendable, Equatable, Codable {
    /// One group's replica on the node.
    public struct Group: Sendable, Equatable, Codable {
        /// The group's id.
        public var id: String
        /// The replica's id within the group.
        public var replica: String
        /// `leader`, `follower` or `candidate`.
        public var role: String
        /// The replica's term.
        public var term: UInt64
        /// The group's leader, if known.
        public var leader: String?
        /// The highest index known to be committed.
        public var commitIndex: UInt64
        /// The highest index applied.
        public var appliedIndex: UInt64
        /// The first index in the log.
        public var firstIndex: UInt64
        /// The last index in the log.
        public var lastIndex: UInt64
        /// The size on disk of the node's log, which all groups share.
        public var logBytes: UInt64
        /// The number of entries by which each follower's node lags behind; only the leader reports this.
        public var lag: [String: UInt64]
        /// The ids of the shards that the group holds.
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
        /// The group's id.
        public var id: String
        /// The id of the node that leads the group, if known.
        public var leader: String?
        /// The leader's term; 0 if unknown.
        public var term: UInt64
        /// The nodes that hold the group's data, excluding replicas that are still being copied.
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
        /// The node's id.
        public var id: String
        /// Whether the reporting node is connected to this peer.
        public var isConnected: Bool
        /// The addresses that the peer advertises, by protocol, such as `resp` and `http`.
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

    /// Storage statistics; counters start at 0 when the process starts.
    public struct Storage: Sendable, Equatable, Codable {
        /// Memtables written to tables.
        public var flushes: UInt64 = 0
        /// Compactions finished.
        public var compactions: UInt64 = 0
        /// Log segments removed.
        public var logCuts: UInt64 = 0
        /// The current number of tables.
        public var tables: UInt64 = 0
        /// The current size of all tables.
        public var tableBytes: UInt64 = 0
        /// Snapshots installed from a peer.
        public var snapshotsInstalled: UInt64 = 0
        /// The size of all tables and active memtables, including deleted data that is not compacted yet.
        package var dataBytes: UInt64 = 0
        /// How many expired keys were removed or replaced.
        package var expiredKeys: UInt64 = 0
        package var evictedKeys: UInt64 = 0

        private enum CodingKeys: String, LenientKey {
            case flushes, compactions, logCuts, tables, tableBytes, snapshotsInstalled
        }

        /// Creates statistics that are all 0.
        public init() {}
    }

    /// A disk that the node writes to.
    public struct Disk: Sendable, Equatable, Codable {
        /// The disk's purpose: `data` or `log`.
        public var place: String
        /// How many bytes were free a few seconds ago.
        public var freeBytes: UInt64
        /// The disk's total size.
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

    /// A snapshot transfer from this node to another, in progress or blocked.
    public struct Snapshot: Sendable, Equatable, Codable {
        /// The group's id.
        public var group: String
        /// The receiving node.
        public var node: String
        /// The snapshot's size; 0 until it has been created.
        public var totalBytes: UInt64
        /// How many bytes the receiver has.
        public var arrivedBytes: UInt64
        /// How many bytes the receiver kept from an earlier transfer.
        public var reusedBytes: UInt64
        /// The average rate since the transfer began.
        public var bytesPerSecond: UInt64
        /// Why the transfer is blocked; empty if it is running.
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

    /// A range of slots that one group serves; both `first` and `last` are inclusive.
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

    /// The node's id.
    public var node: String
    /// The node's cluster.
    public var cluster: String
    /// The random id of the node's data directory.
    public var incarnation: String
    /// The program's version.
    public var softwareVersion: String
    /// The cluster's feature level; nil before the cluster has formed, or on a node of release 1.1.0.
    public var featureLevel: UInt32?
    /// The highest feature level that the node supports; nil whenever `featureLevel` is.
    public var featureLevelMax: UInt32?
    /// Whether the node is ready to serve requests.
    public var isReady: Bool
    /// Whether the node was removed from the cluster, in which case the other fields may be stale.
    public var isRemoved: Bool = false
    /// Problems that need an operator's attention.
    public var alarms: [String]
    /// The groups that have a replica on this node.
    public var groups: [Group]
    /// All groups of the cluster; empty if the node runs an older version.
    public var locations: [GroupLocation] = []
    /// The other nodes.
    public var peers: [Peer]
    /// The ids of the members that are in a standby zone and hold no voter, which may include this node.
    public var standbyNodes: [String] = []
    /// Those of `standbyNodes` that do not answer the main site; empty if this node is in the standby.
    public var silentStandbyNodes: [String] = []
    /// The storage statistics.
    public var storage: Storage
    /// The node's disks; empty if it does not report them.
    public var disks: [Disk] = []
    /// The outgoing snapshot transfers.
    public var snapshots: [Snapshot] = []
    /// When the eviction rules last changed, in milliseconds since 1970; nil if they never did, or on an older node.
    public var evictionRulesSinceMs: UInt64?
    /// The standby's recovery point and consistency; nil if the cluster has no standby, or on an older node.
    public var standby: Standby?
    /// How many tablets this standby node keeps outside its replicas.
    package var keptTabletCount = 0
    /// The slot ranges in ascending order, each with the group that owns it; empty if unknown.
    package var slotRanges: [SlotRange] = []
    /// The addresses that this node advertises to clients, by protocol.
    package var addresses: [String: String] = [:]

    private enum CodingKeys: String, LenientKey {
        case node, cluster, incarnation
        case softwareVersion = "version"
        case isReady = "ready"
        case isRemoved = "removed"
        case silentStandbyNodes, featureLevel, featureLevelMax
        case alarms, groups, locations, peers, standbyNodes, standby, storage, disks, snapshots, evictionRulesSinceMs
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

extension NodeStatus {
    /// The peers to which this node may send its clients; the main site sends none to the standby.
    package var advertisedPeers: [Peer] {
        standbyNodes.contains(node) ? peers : peers.filter { !standbyNodes.contains($0.id) }
    }
}

extension NodeStatus: CustomResponse {
    func adjust(_ fields: inout ResponseFields) {
        if !isRemoved { fields.omit("removed") }
        if standbyNodes.isEmpty { fields.omit("standbyNodes") }
        if silentStandbyNodes.isEmpty { fields.omit("silentStandbyNodes") }
        if locations.isEmpty { fields.omit("locations") }
        if evictionRulesSinceMs == nil { fields.omit("evictionRulesSinceMs") }
        if standby == nil { fields.omit("standby") }
        if featureLevel == nil { for name in ["featureLevel", "featureLevelMax"] { fields.omit(name) } }
    }
}
