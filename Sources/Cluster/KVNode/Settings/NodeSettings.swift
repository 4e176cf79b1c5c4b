package import KVBase
package import KVReplication
package import KVRequests
package import KVService
package import KVTransport

/// Everything a node is told before it starts.
package struct NodeSettings: Sendable {
    /// A member of the cluster as the configuration names it.
    package struct Member: Sendable, Equatable {
        /// The host's id.
        package var id: NodeID
        /// Where its peers reach it, `host:port`.
        package var peerAddress: String

        /// A member with these parts.
        package init(id: NodeID, peerAddress: String) {
            self.id = id
            self.peerAddress = peerAddress
        }
    }

    /// This node's id.
    package var node: NodeID
    /// A name that tells this cluster from another with the same hosts; part of the cluster id.
    package var clusterName: String
    /// What a member of the cluster told this node, which joins it; nil where the node is one of its first or joined before.
    package var join: JoinAnswer?
    /// All members that the cluster starts with, this node among them.
    package var members: [Member]
    /// How many shards a new cluster has.
    package var shardCount: Int
    /// The failure zone of this node; empty if it has none.
    package var zone = ""
    /// The placement settings that the node starts with.
    package var placement = PlacementSettings()
    /// Where the node keeps its data.
    package var dataDirectory: String
    /// Where the log goes; nil for `log` in the data directory.
    package var logDirectory: String?
    /// How big a segment of the log is, in bytes.
    package var logSegmentBytes: UInt64
    /// The bounds of each group.
    package var group: GroupSettings
    /// The bounds of each tablet; paths are filled in by the node.
    package var tablet: TabletSettings
    /// How many bytes the block cache of all tablets takes at most.
    package var blockCacheBytes: Int
    /// How many bytes the indexes and filters of open tables take at most; nil for a share of `blockCacheBytes`.
    package var indexBytes: Int?
    /// How many bytes of recent log entries all groups together keep in memory.
    package var logBytesInMemory = Int.max
    /// The least work, in bytes of entries, for which a group's loop is woken.
    package var loopWorkMin = GroupLoops.usualWorkMin
    /// Sizes that edges enforce.
    package var limits: RequestLimits
    /// How long a request waits for a leader before it hears "no leader", in nanoseconds.
    package var leaderWaitNanoseconds: UInt64
    /// How many requests may wait for a leader.
    package var leaderWaitersMax: Int
    /// How many unfinished SCANs are remembered; the oldest goes first.
    package var scanPositionsMax = 16_384
    /// The keyspace notifications that are published until CONFIG SET chooses others.
    package var keyspaceFlags: KeyspaceFlags = []
    /// Whether a node with subscribers looks for a relay to the members that it cannot connect to.
    package var relaysMessages = true
    /// How many requests may be on their way to other nodes.
    package var proxiedRequestsMax: Int
    /// How many bytes of requests may be on their way to other nodes, and how many may wait in each queue.
    package var waitingBytesMax = Int.max
    /// The memory for large results; nil if requests never wait for memory.
    package var replyBytesMax: Int?
    /// How many bytes of large values one atomic write may read and write, if `replyBytesMax` is set.
    package var touchedBytesMax = Int.max
    /// From how many nanoseconds on a request is kept and logged as slow; 0 for never.
    package var slowRequestNanoseconds: UInt64
    /// Whether requests are timed stage by stage.
    package var timesRequests = true
    /// What tells this process from any other that has its identity; 0 where nothing does.
    package var process: UInt64 = 0
    /// After how long a connection between nodes is closed on which nothing arrives, in nanoseconds.
    package var peerIdleNanoseconds: UInt64 = 2_000_000_000
    /// Addresses for clients that this node announces, by edge.
    package var addresses: [String: String]
    /// Bugs that a test switched on; empty in production.
    package var plantedBugs: PlantedBugs { group.plantedBugs }
    /// How fast tables are read to find damage, in bytes a second; 0 for never.
    package var checkedBytesPerSecond: UInt64 = 4 << 20
    /// The program's version, for `status`.
    package var softwareVersion: String
    /// The newest feature level that this node supports: that of the program, or less where a test stands for an older one.
    package var featureLevel = PeerProtocol.featureLevel
    /// The level to which the cluster rises by itself; one beyond it is taken when an order needs it.
    package var usualFeatureLevel = PeerProtocol.usualFeatureLevel
    /// How long a shard that moves may be frozen before it stays where it was, in nanoseconds.
    package var moveFreezeNanosecondsMax: UInt64 = 2_000_000_000
    /// Whether clients must prove who they are, whatever group 0 says.
    package var demandsAuthentication: Bool

    /// The defaults for a node of a cluster.
    package init(node: NodeID, members: [Member], dataDirectory: String) {
        self.node = node
        self.members = members
        self.dataDirectory = dataDirectory
        join = nil
        clusterName = "kv"
        shardCount = Limits.shardCountDefault
        logDirectory = nil
        logSegmentBytes = 64 * 1024 * 1024
        group = GroupSettings()
        tablet = TabletSettings()
        blockCacheBytes = 64 * 1024 * 1024
        limits = RequestLimits()
        leaderWaitNanoseconds = 1_000_000_000
        leaderWaitersMax = 10_000
        proxiedRequestsMax = 100_000
        slowRequestNanoseconds = 0
        addresses = [:]
        softwareVersion = "0"
        demandsAuthentication = false
    }

    /// The id of a cluster that starts with these members under this name: every member computes the same without asking, and
    /// clusters with other hosts, ports or names get another. (FNV-1a twice, 128 bits; it tells clusters apart, it is no secret.)
    package var clusterID: ClusterID {
        var text = clusterName + "\n" + String(shardCount) + "\n"
        for member in members.ordered(by: { $0.id < $1.id }) {
            // A dot at the end of a full host name makes no other host.
            text += "\(member.id) \(member.peerAddress.replacing(".:", with: ":"))\n"
        }
        return ClusterID(
            high: fnv1a(text.utf8, basis: 0xcbf2_9ce4_8422_2325),
            low: fnv1a(text.utf8, basis: 0x8422_2325_cbf2_9ce4)
        )
    }

    private func fnv1a(_ bytes: String.UTF8View, basis: UInt64) -> UInt64 {
        var hash = basis
        for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01b3 }
        return hash
    }
}
