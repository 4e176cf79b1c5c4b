package import KVBase

/// How a node stands, as `/status` and `kvctl status` show it.
package struct NodeStatus: Sendable, Equatable {
    /// A replica's part in its group.
    ///
    /// The number is `raft_state`.
    package enum Role: Int, Sendable {
        case follower = 0
        case candidate = 1
        case leader = 2
    }

    /// One group's replica on this node.
    package struct Group: Sendable, Equatable {
        /// The group.
        package var id: GroupID
        /// This node's replica in it.
        package var replica: ReplicaID
        /// What it is now.
        package var role: Role
        /// Its term.
        package var term: Term
        /// The node that leads it, where known.
        package var leader: NodeID?
        /// The highest index known to be committed.
        package var commitIndex: LogIndex
        /// The highest index applied here.
        package var appliedIndex: LogIndex
        /// The first index still in the log.
        package var firstIndex: LogIndex
        /// The last index in the log.
        package var lastIndex: LogIndex
        /// The bytes that the node's log, which all groups share, takes on the disk.
        package var logBytes: UInt64
        /// On the leader: how many entries each follower is behind the log's end.
        package var lag: [NodeID: UInt64]
        /// The shards it holds.
        package var shards: [ShardID]

        /// A group's standing with these parts.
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
            self.id = id
            self.replica = replica
            self.role = role
            self.term = term
            self.leader = leader
            self.commitIndex = commitIndex
            self.appliedIndex = appliedIndex
            self.firstIndex = firstIndex
            self.lastIndex = lastIndex
            self.logBytes = logBytes
            self.lag = lag
            self.shards = shards
        }
    }

    /// Where a group runs, whether or not this node has a replica of it.
    package struct GroupLocation: Sendable, Equatable {
        /// The group.
        package var id: GroupID
        /// The node that leads it, if known.
        package var leader: NodeID?
        /// The leader's term; 0 if unknown.
        package var term: Term
        /// The nodes that hold its data, ascending; a replica that is still arriving is left out.
        package var nodes: [NodeID]
        /// How many replicas vote; during a change, the smaller of the numbers before and after.
        package var voterCount: Int

        /// A location with these parts.
        package init(id: GroupID, leader: NodeID?, term: Term, nodes: [NodeID], voterCount: Int) {
            self.id = id
            self.leader = leader
            self.term = term
            self.nodes = nodes
            self.voterCount = voterCount
        }
    }

    /// Another node of the cluster as this one sees it.
    package struct Peer: Sendable, Equatable {
        /// The node.
        package var id: NodeID
        /// Whether a connection stands.
        package var isConnected: Bool
        /// Its addresses for clients, by edge (`resp`, `http`), as it announced them.
        package var addresses: [String: String]

        /// A peer's standing with these parts.
        package init(id: NodeID, isConnected: Bool, addresses: [String: String]) {
            self.id = id
            self.isConnected = isConnected
            self.addresses = addresses
        }
    }

    /// What storage did since the process started.
    package struct Storage: Sendable, Equatable {
        /// Memtables written to tables.
        package var flushes: UInt64 = 0
        /// Compactions finished.
        package var compactions: UInt64 = 0
        /// Log segments removed.
        package var logCuts: UInt64 = 0
        /// Tables now.
        package var tables: UInt64 = 0
        /// Bytes of tables now.
        package var tableBytes: UInt64 = 0
        /// Bytes of tables and of the memtables that take writes, including deleted data that is not compacted yet.
        package var dataBytes: UInt64 = 0
        /// Expired keys that were removed or replaced.
        package var expiredKeys: UInt64 = 0
        /// Snapshots installed from a peer.
        package var snapshotsInstalled: UInt64 = 0

        /// Nothing done yet.
        package init() {}
    }

    /// A disk that the node writes to.
    package struct Disk: Sendable, Equatable {
        /// What it holds: `data`, `log`.
        package var location: String
        /// How many bytes are free.
        package var freeBytes: UInt64
        /// How many it has.
        package var sizeBytes: UInt64

        /// A disk with these parts.
        package init(location: String, freeBytes: UInt64, sizeBytes: UInt64) {
            self.location = location
            self.freeBytes = freeBytes
            self.sizeBytes = sizeBytes
        }
    }

    /// A group's snapshot that another node gets from this one, or needs and does not get.
    package struct Snapshot: Sendable, Equatable {
        /// The group.
        package var group: GroupID
        /// The node that it is for.
        package var node: NodeID
        /// How many bytes it has; 0 before it is made.
        package var totalBytes: UInt64
        /// How many of them are there.
        package var arrivedBytes: UInt64
        /// How many of those were there before, from an earlier transfer.
        package var reusedBytes: UInt64
        /// How fast they arrive, since the transfer began.
        package var bytesPerSecond: UInt64
        /// Why nothing is sent; empty where it is.
        package var problem: String

        /// A snapshot with these parts.
        package init(
            group: GroupID,
            node: NodeID,
            totalBytes: UInt64,
            arrivedBytes: UInt64,
            reusedBytes: UInt64,
            bytesPerSecond: UInt64,
            problem: String
        ) {
            self.group = group
            self.node = node
            self.totalBytes = totalBytes
            self.arrivedBytes = arrivedBytes
            self.reusedBytes = reusedBytes
            self.bytesPerSecond = bytesPerSecond
            self.problem = problem
        }
    }

    /// Slots next to each other that one group serves.
    package struct SlotRange: Sendable, Equatable {
        /// The first slot's number.
        package var first: Int
        /// The last slot's number.
        package var last: Int
        /// The group.
        package var group: GroupID

        /// A range with these parts.
        package init(first: Int, last: Int, group: GroupID) {
            self.first = first
            self.last = last
            self.group = group
        }
    }

    /// This node.
    package var node: NodeID
    /// Its cluster.
    package var cluster: ClusterID
    /// The life of its data directory.
    package var incarnation: Incarnation
    /// The program's version.
    package var softwareVersion: String
    /// Whether it serves: every group has a leader it knows of.
    package var isReady: Bool
    /// Whether the cluster removed it, so that it takes no part any more.
    package var isRemoved = false
    /// Why it is not ready, or what an operator should look at.
    package var alarms: [String]
    /// Its groups.
    package var groups: [Group]
    /// All groups of the cluster, ascending; empty if the service has no group 0.
    package var locations: [GroupLocation] = []
    /// The other nodes.
    package var peers: [Peer]
    /// What storage did.
    package var storage: Storage
    /// Its disks, as they were a few seconds ago; empty where nobody looks.
    package var disks: [Disk] = []
    /// Snapshots for other nodes.
    package var snapshots: [Snapshot] = []
    /// Who serves which slots, ascending; empty where the node does not know.
    package var slotRanges: [SlotRange] = []
    /// This node's own addresses for clients, by edge, as it announces them.
    package var addresses: [String: String] = [:]

    /// A node's standing with these parts.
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
        self.node = node
        self.cluster = cluster
        self.incarnation = incarnation
        self.softwareVersion = softwareVersion
        self.isReady = isReady
        self.alarms = alarms
        self.groups = groups
        self.peers = peers
        self.storage = storage
    }
}
