package import KVAdminModel
package import KVBase
package import KVNodeCore
package import KVReplication
package import KVRouting
package import KVService
package import KVShard

/// A snapshot of a node's metrics, gathered on demand from the modules' counters.
package struct NodeMeasurements: Sendable {
    /// One group's replica.
    package struct Group: Sendable {
        package var id: GroupID
        /// The number of elections that this replica has started.
        package var elections: UInt64
        /// How often this replica saw the leader change.
        package var leaderChanges: UInt64
        /// The number of append messages that were dropped because an entry had a bad checksum.
        package var damagedMessages: UInt64
        /// Messages that the Raft core rejected.
        package var strayMessages: UInt64
        package var leaseReads: UInt64
        package var readsPastSlowEntries: UInt64
        package var readsAtFollower: UInt64
        package var readsPassedToLeader: UInt64
        /// The total time for which proposals were paused because storage was behind.
        package var stalledNanoseconds: UInt64
        /// The total time for which proposals were held back to slow writes down.
        package var throttledNanoseconds: UInt64 = 0
        /// The number of scripts that this replica has run as leader.
        package var programs: UInt64
        package var unloggedPrograms: UInt64
        package var plainWritesInRounds: UInt64
        /// The number of parts of large writes that this node has proposed.
        package var writeParts: UInt64
        /// The number of orphaned collections that this replica has found as leader.
        package var orphans: UInt64
        /// The group's keys by type; nil unless this replica leads and has counted them.
        package var keyCounts: KeyCounts?
        /// Metrics of the shards' change history; nil if no history is kept.
        package var history: HistoryNumbers?
        /// The index of the loop that runs the group's jobs.
        package var loop: Int
    }

    /// The counters for the jobs that groups have run on each event loop.
    package var loops: [GroupLoops.Counters] = []

    package struct Shard: Sendable {
        package var group: GroupID
        package var shard: ShardID
        /// The total size of the tablet's SSTables, in bytes.
        package var bytes: UInt64
        /// The size of the active memtable, in bytes.
        package var memtableBytes: UInt64
    }

    package struct Queues: Sendable {
        /// Requests that wait for a leader.
        package var leader = 0
        /// The number of forwarded requests that are waiting for an answer.
        package var proxied = 0
        /// Reads that wait for their read index to be confirmed or applied.
        package var reads = 0
        /// The number of scan and key-count requests that are waiting for their read index.
        package var barriers = 0
        /// The number of entries that are committed but not yet applied.
        package var apply = 0
        /// Requests across groups that wait for a round.
        package var jobs = 0
        /// The total size of the writes that are not committed yet, in bytes.
        package var proposalBytes = 0
        /// The number of log bytes that are not durable yet.
        package var logBytes = 0
    }

    package var status: NodeStatus
    /// The feature level that the cluster uses; 0 before the node knows a cluster.
    package var featureLevel: UInt32 = 0
    /// Counts of shard moves: those in progress, those that this node finished, and those that it aborted.
    package var moves: (underWay: Int, finished: UInt64, givenUp: UInt64) = (0, 0, 0)
    /// The cluster's shards and splits; nil until this node knows them.
    package var ranges: ShardRanges?
    package var placement = PlacementMeasurements()
    /// The atomic requests over several slots that this node served as a leader.
    package var multiSlotRequests: UInt64 = 0
    package var repeatedReads: UInt64 = 0
    package var answers = OpenAnswers.Counts()
    package var directReads: (answered: UInt64, returned: UInt64) = (0, 0)
    package var transactions = TransactionCounters()
    /// The number of locked shards that this node leads, and of shards that it has unlocked in place of a coordinator.
    package var locks: (shards: Int, resolved: UInt64) = (0, 0)
    /// The counters for queries of the change stream.
    package var changes = ChangeCounts()
    package var eviction = EvictionStatus()
    package var alarms: Set<NodeAlarm>
    /// The measurements of each group, sorted by group id.
    package var groups: [Group] = []
    /// The measurements of each shard, sorted by group and shard id.
    package var shards: [Shard] = []
    package var storage = StorageMeasurements()
    package var queues = Queues()
    /// Request latencies by stage.
    package var timings: GroupTimings
    /// The durations and sizes of log writes and syncs.
    package var log: LogTimings
    package var logSegments: Int
    /// Counts of outgoing snapshots: those sent, those that failed, further rounds, and those being transferred.
    package var snapshots: (sent: UInt64, failed: UInt64, extended: UInt64, transfers: Int)
    /// Byte counts for snapshot transfers.
    ///
    /// The field `reused` counts bytes that the receiver already had, and `kept` counts bytes that this node has
    /// received but not yet installed.
    package var snapshotBytes: (sent: UInt64, received: UInt64, reused: UInt64, kept: UInt64) = (0, 0, 0, 0)
}
