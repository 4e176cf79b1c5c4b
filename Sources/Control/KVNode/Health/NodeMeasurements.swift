package import KVAdminModel
package import KVBase
package import KVReplication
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
        package var readsAtFollower: UInt64
        package var readsPassedToLeader: UInt64
        /// The total time for which proposals were paused because storage was behind.
        package var stalledNanoseconds: UInt64
        /// The number of scripts that this replica has run as leader.
        package var programs: UInt64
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

    /// One shard's tablet.
    package struct Shard: Sendable {
        package var group: GroupID
        package var shard: ShardID
        /// The total size of the tablet's SSTables, in bytes.
        package var bytes: UInt64
        /// The size of the active memtable, in bytes.
        package var memtableBytes: UInt64
    }

    /// Totals over all tablets and their shared caches.
    package struct Storage: Sendable {
        package var flushedBytes: UInt64 = 0
        /// The number of SSTables that were moved to another level without being rewritten.
        package var trivialMoves: UInt64 = 0
        package var compactionBytesRead: UInt64 = 0
        package var compactionBytesWritten: UInt64 = 0
        /// The total size of the SSTables that are waiting to be compacted.
        package var compactionBacklogBytes: UInt64 = 0
        /// The number of batches that were refused because the memtables were full.
        package var stalls: UInt64 = 0
        /// The number of background jobs that have failed.
        package var failures: UInt64 = 0
        /// The number of memtables that are waiting to be flushed.
        package var sealedMemtables: UInt64 = 0
        /// The highest write backpressure of any tablet, from 0 to 1.
        package var pressure: Double = 0
        package var tablesPerLevel: [UInt64] = []
        package var bytesPerLevel: [UInt64] = []
        package var memtableBytes: UInt64 = 0
        package var memtableBytesMax: UInt64 = 0
        /// Blocks found in the cache.
        package var cacheHits: UInt64 = 0
        /// The number of blocks that were read directly from the page cache, without using a worker thread.
        package var inlineReads: UInt64 = 0
        /// Expired keys that were removed or replaced.
        package var expiredKeys: UInt64 = 0
        package var evictedKeys: UInt64 = 0
        /// The largest delay in deleting expired rows among the groups that this node leads.
        package var expiryDelayMilliseconds: UInt64 = 0
        /// The number of SSTables whose expiry index has not been written to disk yet.
        package var unindexedTables = 0
        /// The estimated size of the rows that cleaning has yet to remove after splits.
        package var foreignBytes: UInt64 = 0
        /// The total size of the indexes and filters of all open SSTables, in bytes.
        package var indexBytes: UInt64 = 0
        /// Blocks not found in the block cache.
        package var cacheMisses: UInt64 = 0
        package var cacheBytes: UInt64 = 0
        package var cacheBytesMax: UInt64 = 0
        /// The number of SSTable bytes whose checksums were verified in the background.
        package var checkedBytes: UInt64 = 0
        /// The number of SSTable lookups that were skipped because the table's filter ruled out the key.
        package var filterNegatives: UInt64 = 0
        /// The number of lookups in which an SSTable's filter matched, but the table did not contain the key.
        package var filterFalsePositives: UInt64 = 0
    }

    /// The lengths of this node's queues.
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

    /// The work of the placement driver while this node led group 0.
    package struct Placement: Sendable {
        /// The number of steps started for each goal.
        package var steps: [PlacementGoal: UInt64] = [:]
        /// The total size of the groups whose transfer was started.
        package var movedBytes: UInt64 = 0
        /// The steps that have not finished.
        package var stepsUnderWay = 0
        /// The number of groups that have too few working replicas.
        package var underReplicatedGroups = 0
        /// For each unmet goal, the time since the driver last started a step towards it.
        package var unmetNanoseconds: [PlacementGoal: UInt64] = [:]
    }

    package var status: NodeStatus
    /// The feature level that the cluster uses; 0 before the node knows a cluster.
    package var featureLevel: UInt32 = 0
    /// Counts of shard moves: those in progress, those that this node finished, and those that it aborted.
    package var moves: (underWay: Int, finished: UInt64, givenUp: UInt64) = (0, 0, 0)
    /// The cluster's shards and splits; nil until this node knows them.
    package var ranges: ShardRanges?
    package var placement = Placement()
    /// The atomic requests over several slots that this node served as a leader.
    package var multiSlotRequests: UInt64 = 0
    package var repeatedReads: UInt64 = 0
    package var directReads: (answered: UInt64, returned: UInt64) = (0, 0)
    package var transactions = TransactionCounters()
    /// The number of locked shards that this node leads, and of shards that it has unlocked in place of a coordinator.
    package var locks: (shards: Int, resolved: UInt64) = (0, 0)
    /// The counters for queries of the change stream.
    package var changes = ChangeCounts()
    package var eviction = EvictionStatus()
    /// The active alarms.
    package var alarms: Set<NodeAlarm>
    /// The measurements of each group, sorted by group id.
    package var groups: [Group] = []
    /// The measurements of each shard, sorted by group and shard id.
    package var shards: [Shard] = []
    package var storage = Storage()
    package var queues = Queues()
    /// Request latencies by stage.
    package var timings: GroupTimings
    /// The durations and sizes of log writes and syncs.
    package var log: LogTimings
    package var logSegments: Int
    /// Counts of outgoing snapshots: those sent, those that failed, and those currently being transferred.
    package var snapshots: (sent: UInt64, failed: UInt64, transfers: Int)
    /// Byte counts for snapshot transfers.
    ///
    /// The field `reused` counts bytes that the receiver already had, and `kept` counts bytes that this node has
    /// received but not yet installed.
    package var snapshotBytes: (sent: UInt64, received: UInt64, reused: UInt64, kept: UInt64) = (0, 0, 0, 0)
}
