package import KVBase
package import KVEtcd
package import KVReplication
package import KVRequests
package import KVService
package import KVTransport

package struct NodeSettings: Sendable {
    package struct Member: Sendable, Equatable {
        package var id: NodeID
        /// The address for peer connections, as `host:port`.
        package var peerAddress: String

        package init(id: NodeID, peerAddress: String) {
            self.id = id
            self.peerAddress = peerAddress
        }
    }

    package var node: NodeID
    /// A name that distinguishes this cluster from others on the same hosts; it is one input to the cluster id.
    package var clusterName = "kv"
    /// The answer to this node's join request; nil if the node is a founder or has already joined.
    package var join: JoinAnswer?
    /// All members that the cluster starts with, this node among them.
    package var members: [Member]
    /// How many shards a new cluster has.
    package var shardCount = Limits.shardCountDefault
    /// The failure zone of this node; empty if it has none.
    package var zone = ""
    package var placement = PlacementSettings()
    package var dataDirectory: String
    /// The directory of the Raft log; nil selects the subdirectory `log` of the data directory.
    package var logDirectory: String?
    package var logSegmentBytes: UInt64 = 64 * 1024 * 1024
    package var group = GroupSettings()
    /// The settings for every tablet; the node adds each tablet's paths.
    package var tablet = TabletSettings()
    /// The maximum size in bytes of the block cache, which all tablets share.
    package var blockCacheBytes = 64 * 1024 * 1024
    /// The maximum number of bytes for the indexes and filters of open tables.
    ///
    /// If this is nil, the limit is derived from `blockCacheBytes`.
    package var indexBytes: Int?
    /// The size of the table that records reads for eviction; if this is nil, it is derived from `blockCacheBytes`.
    package var accessBytes: Int?
    /// How many bytes of recent log entries all groups together keep in memory.
    package var logBytesInMemory = Int.max
    /// A group's event loop is woken only if at least this many bytes of entries are waiting.
    package var loopWorkMin = GroupLoops.usualWorkMin
    /// A turn of the home scheduler's own connections gets views only if it has this many reads.
    ///
    /// Publishing shards costs about as much as routing this many reads.
    package var directReadsMin = 5
    /// Idle groups sleep only if at least this many groups own shards; the heartbeats of fewer groups cost little.
    package var sleepingGroupsMin = 16
    /// The size limits that the protocol servers enforce.
    package var limits = RequestLimits()
    /// How long a request waits for a leader before it fails.
    package var leaderWaitNanoseconds: UInt64 = 1_000_000_000
    /// How many requests may wait for a leader.
    package var leaderWaitersMax = Limit.parkedRequests.value
    /// How many unfinished SCANs are remembered; the oldest is evicted first.
    package var scanPositionsMax = 16_384
    /// The initial keyspace notification flags; CONFIG SET can change them.
    package var keyspaceFlags: KeyspaceFlags = []
    package var etcdLimits = EtcdLimits()
    /// How long etcd keyspaces keep old versions; nil if only clients compact them.
    package var etcdRetentionNanoseconds: UInt64?
    /// Whether pub/sub messages may go through a third node when two members cannot connect directly.
    package var relaysMessages = true
    /// The maximum number of forwarded requests that may be in flight to other nodes.
    package var proxiedRequestsMax = Limit.forwardedRequests.value
    /// The byte limit for forwarded requests in flight; the same limit applies to each queue of waiting requests.
    package var waitingBytesMax = Int.max
    /// The memory budget for large results, in bytes.
    ///
    /// If this is nil, there is no budget and requests never wait for memory.
    package var replyBytesMax: Int?
    /// The maximum total size of the large values that one atomic write may access, in bytes.
    ///
    /// The limit applies only if `replyBytesMax` is set.
    package var touchedBytesMax = Int.max
    /// Requests that take at least this long are logged as slow; 0 turns the slow log off.
    package var slowRequestNanoseconds: UInt64 = 0
    /// Whether requests are timed stage by stage.
    package var timesRequests = true
    /// Distinguishes this process from others with the same node identity; 0 if unset.
    package var process: UInt64 = 0
    /// A peer connection is closed after this long without incoming data.
    package var peerIdleNanoseconds: UInt64 = 2_000_000_000
    /// The addresses that this node announces, by protocol.
    package var addresses: [String: String] = [:]
    /// Bugs that a test switched on; empty in production.
    package var plantedBugs: PlantedBugs { group.plantedBugs }
    /// The rate at which tables are scanned for corruption, in bytes per second; 0 turns the scan off.
    package var checkedBytesPerSecond: UInt64 = 4 << 20
    /// The program's version, for `status`.
    package var softwareVersion = "0"
    /// The highest feature level that this node supports; tests change it to imitate another release.
    package var featureLevel = FeatureLevel.newest
    /// The floor of the feature levels; tests lower it to imitate an earlier release.
    package var featureLevelMin = FeatureLevel.floor
    /// The feature level of a new cluster, if all founders support it.
    package var foundingFeatureLevel = UInt32.max
    /// A move is aborted if its shard stays frozen for longer than this.
    package var moveFreezeNanosecondsMax: UInt64 = 2_000_000_000
    /// Whether clients must authenticate, regardless of the setting in group 0.
    package var demandsAuthentication = false

    /// The defaults for a node of a cluster.
    package init(node: NodeID, members: [Member], dataDirectory: String) {
        self.node = node
        self.members = members
        self.dataDirectory = dataDirectory
    }

    /// The id of a new cluster, which every founder derives from the name, shard count and members.
    ///
    /// It consists of two FNV-1a hashes, and is not a secret.
    package var clusterID: ClusterID {
        var text = clusterName + "\n" + String(shardCount) + "\n"
        for member in members.ordered(by: { $0.id < $1.id }) {
            // A host name means the same host with or without a trailing dot.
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
