// The metrics of a node and its modules. The basic metrics and the protocol servers' metrics are in Metric+Names.swift.

extension Metric {
    // MARK: Consensus

    package static let raftLeaderChangesTotal = Metric(
        "raft_leader_changes_total",
        .counter,
        labels: [.group],
        help: "Leader changes seen by this replica."
    )
    package static let raftMessagesRefusedTotal = Metric(
        "raft_messages_refused_total",
        .counter,
        labels: [.group, .reason],
        help: "Raft messages dropped because they were corrupt or misdirected."
    )
    package static let raftReadsPastSlowEntriesTotal = Metric(
        "raft_reads_past_slow_entries_total",
        .counter,
        labels: [.group],
        help: "Linearizable reads that did not wait for a slow entry, because it could not change their keys."
    )
    package static let raftLeaseReadsTotal = Metric(
        "raft_lease_reads_total",
        .counter,
        labels: [.group],
        help: "Reads served under a leader lease, without contacting followers."
    )
    package static let raftFollowerReadsTotal = Metric(
        "raft_follower_reads_total",
        .counter,
        labels: [.group],
        help: "Linearizable reads that this node accepted as a follower, instead of forwarding them."
    )
    package static let raftFollowerReadsForwardedTotal = Metric(
        "raft_follower_reads_forwarded_total",
        .counter,
        labels: [.group],
        help: "Reads that a follower accepted and then forwarded, because it lagged or met a lock or an expired key."
    )
    package static let directReadsTotal = Metric(
        "kv_direct_reads_total",
        .counter,
        help: "Reads of Redis clients that were answered on the thread of their connection."
    )
    package static let directReadsReturnedTotal = Metric(
        "kv_direct_reads_returned_total",
        .counter,
        help: "Reads that a connection's thread left to the replica, for example because they needed the disk."
    )
    package static let repeatedReadsTotal = Metric(
        "kv_repeated_reads_total",
        .counter,
        help: "Pipelined reads that ran again, because an earlier read of their connection ran late."
    )
    package static let closedConnectionWaitsTotal = Metric(
        "kv_closed_connection_waits_total",
        .counter,
        help: "Times that a Redis connection waited for the unfinished writes of a closed connection."
    )
    package static let openAnswers = Metric(
        "kv_open_answers",
        .gauge,
        help: "Long replies and requests that are being served in parts."
    )
    package static let openAnswersBytes = Metric(
        "kv_open_answers_bytes",
        .gauge,
        help: "Memory that open answers hold or have reserved."
    )
    package static let openAnswersDelayedTotal = Metric(
        "kv_open_answers_delayed_total",
        .counter,
        help: "Forwarded writes that waited for room for a long reply."
    )
    package static let openAnswersExpiredTotal = Metric(
        "kv_open_answers_expired_total",
        .counter,
        help: "Open answers that were dropped, because another node stopped renewing them."
    )
    package static let openAnswersRefusedTotal = Metric(
        "kv_open_answers_refused_total",
        .counter,
        help: "Requests that were refused without effect, because too many answers were open."
    )
    package static let raftBatchRequests = Metric(
        "raft_batch_requests",
        .histogram(bounds: countBounds),
        help: "Writes per log entry."
    )
    package static let raftReadBatchRequests = Metric(
        "raft_read_batch_requests",
        .histogram(bounds: countBounds),
        help: "Linearizable reads confirmed by one round of heartbeats."
    )
    package static let slowRequestsTotal = Metric(
        "kv_slow_requests_total",
        .counter,
        help: "Requests, or batches of them, that took longer than logging.slow_request."
    )
    package static let snapshotsSentTotal = Metric(
        "kv_snapshots_sent_total",
        .counter,
        help: "Snapshots sent to a peer and installed there."
    )
    package static let snapshotsFailedTotal = Metric(
        "kv_snapshots_failed_total",
        .counter,
        help: "Outgoing snapshots that were aborted or refused."
    )
    package static let snapshotsExtendedTotal = Metric(
        "kv_snapshots_extended_total",
        .counter,
        help: "Times that an outgoing snapshot continued with the tables that were flushed during its transfer."
    )
    package static let snapshotSentBytesTotal = Metric(
        "kv_snapshot_sent_bytes_total",
        .counter,
        help: "Bytes of snapshots sent to peers."
    )
    package static let snapshotReceivedBytesTotal = Metric(
        "kv_snapshot_received_bytes_total",
        .counter,
        help: "Bytes of snapshots received from peers."
    )
    package static let snapshotReusedBytesTotal = Metric(
        "kv_snapshot_reused_bytes_total",
        .counter,
        help: "Bytes of snapshots that were not sent, since the peer had them from an earlier transfer."
    )
    package static let snapshotKeptBytes = Metric(
        "kv_snapshot_kept_bytes",
        .gauge,
        help: "Bytes of tables kept from snapshots that are not installed yet."
    )
    package static let snapshotTransfers = Metric(
        "kv_snapshot_transfers",
        .gauge,
        help: "Snapshots that are being sent or received."
    )

    // MARK: The log

    package static let logWriteSeconds = Metric(
        "kv_log_write_seconds",
        .histogram(bounds: latencyBounds),
        .seconds,
        help: "Time to encode and write a batch to the log, excluding the sync."
    )
    package static let logSyncSeconds = Metric(
        "kv_log_sync_seconds",
        .histogram(bounds: latencyBounds),
        .seconds,
        help: "Duration of a log sync (fdatasync)."
    )
    package static let logWrittenBytesTotal = Metric(
        "kv_log_written_bytes_total",
        .counter,
        .bytes,
        help: "Bytes written to the log."
    )
    package static let logSegments = Metric(
        "kv_log_segments",
        .gauge,
        help: "Segment files in the log."
    )

    // MARK: Queues and peers

    package static let queueLength = Metric(
        "kv_queue_length",
        .gauge,
        labels: [.queue],
        help:
            "Items in each queue: leader (waiting for a leader), proxied (sent to another node), reads, barriers (scans), apply (entries)."
    )
    package static let queueBytes = Metric(
        "kv_queue_bytes",
        .gauge,
        .bytes,
        labels: [.queue],
        help: "Bytes in each queue: proposals (not yet committed), log (not yet durable)."
    )
    package static let peerConnected = Metric(
        "kv_peer_connected",
        .gauge,
        labels: [.peer],
        help: "1 if the peer is connected, otherwise 0."
    )
    package static let peerQueueBytes = Metric(
        "kv_peer_queue_bytes",
        .gauge,
        .bytes,
        labels: [.peer],
        help: "Bytes waiting to be sent to the peer."
    )
    package static let peerSentBytesTotal = Metric(
        "kv_peer_sent_bytes_total",
        .counter,
        .bytes,
        labels: [.peer],
        help: "Bytes sent to the peer, excluding snapshots."
    )

    // MARK: Storage

    package static let flushedBytesTotal = Metric(
        "kv_flushed_bytes_total",
        .counter,
        .bytes,
        help: "Bytes of tables that flushes wrote."
    )
    package static let compactionReadBytesTotal = Metric(
        "kv_compaction_read_bytes_total",
        .counter,
        .bytes,
        help: "Bytes that compactions read."
    )
    package static let compactionWrittenBytesTotal = Metric(
        "kv_compaction_written_bytes_total",
        .counter,
        .bytes,
        help: "Bytes that compactions wrote."
    )
    package static let compactionBacklogBytes = Metric(
        "kv_compaction_backlog_bytes",
        .gauge,
        .bytes,
        help: "Bytes waiting for compaction because their level exceeds its target size."
    )
    package static let trivialMovesTotal = Metric(
        "kv_trivial_moves_total",
        .counter,
        help: "Tables that changed their level without being rewritten."
    )
    package static let writeStallsTotal = Metric(
        "kv_write_stalls_total",
        .counter,
        help: "Batches refused by a tablet whose memtables were full."
    )
    package static let writeStallSecondsTotal = Metric(
        "kv_write_stall_seconds_total",
        .counter,
        .seconds,
        labels: [.group],
        help: "Time that writes were stalled waiting for flushes or compactions."
    )
    package static let storageFailuresTotal = Metric(
        "kv_storage_failures_total",
        .counter,
        help: "Flushes and compactions that failed and are retried."
    )
    package static let tableCheckedBytesTotal = Metric(
        "kv_table_checked_bytes_total",
        .counter,
        .bytes,
        help: "Table bytes verified against their checksums in the background."
    )
    package static let storagePressure = Metric(
        "kv_storage_pressure",
        .gauge,
        help: "Flush and compaction backlog, from 0 (idle) to 1 (writes are stalled)."
    )
    package static let memtableBytes = Metric(
        "kv_memtable_bytes",
        .gauge,
        .bytes,
        help: "Memory used by memtables."
    )
    package static let memtableLimitBytes = Metric(
        "kv_memtable_limit_bytes",
        .gauge,
        .bytes,
        help: "Total memtable size above which memtables are flushed early."
    )
    package static let sealedMemtables = Metric(
        "kv_sealed_memtables",
        .gauge,
        help: "Memtables waiting to be flushed."
    )
    package static let blockCacheHitsTotal = Metric(
        "kv_block_cache_hits_total",
        .counter,
        help: "Blocks found in memory."
    )
    package static let blockCacheMissesTotal = Metric(
        "kv_block_cache_misses_total",
        .counter,
        help: "Blocks that were not in memory."
    )
    package static let blockInlineReadsTotal = Metric(
        "kv_block_inline_reads_total",
        .counter,
        help: "Missed blocks that came from the operating system's page cache without a worker thread."
    )
    package static let blockCacheBytes = Metric(
        "kv_block_cache_bytes",
        .gauge,
        .bytes,
        help: "Memory used by the block cache."
    )
    package static let blockCacheLimitBytes = Metric(
        "kv_block_cache_limit_bytes",
        .gauge,
        .bytes,
        help: "Capacity of the block cache."
    )
    package static let bloomNegativesTotal = Metric(
        "kv_bloom_negatives_total",
        .counter,
        help: "Table lookups skipped because the Bloom filter ruled out the key."
    )
    package static let bloomFalsePositivesTotal = Metric(
        "kv_bloom_false_positives_total",
        .counter,
        help: "Table lookups that passed the Bloom filter but did not find the key."
    )
    package static let shardBytes = Metric(
        "kv_shard_bytes",
        .gauge,
        .bytes,
        labels: [.group, .shard],
        help: "Bytes of a shard's tables on this node."
    )
    package static let shardMemtableBytes = Metric(
        "kv_shard_memtable_bytes",
        .gauge,
        .bytes,
        labels: [.group, .shard],
        help: "Size of the shard's active memtable."
    )

    // MARK: The node

    package static let shardMovesTotal = Metric(
        "kv_shard_moves_total",
        .counter,
        labels: [.outcome],
        help: "Shard moves that this node completed or aborted as leader of group 0."
    )
    package static let foreignBytes = Metric(
        "kv_foreign_bytes",
        .gauge,
        help: "Estimated bytes of other shards' rows that splits have left on this node, and that cleaning will remove."
    )
    package static let shardSplitsTotal = Metric(
        "kv_shard_splits_total",
        .counter,
        help: "Splits of shards since the cluster was created; every node reports the same number."
    )
    package static let shards = Metric("kv_shards", .gauge, help: "Shards in the cluster.")
    package static let shardsMoving = Metric(
        "kv_shards_moving",
        .gauge,
        help: "Shards with a pending move to another group."
    )
    package static let alarm = Metric(
        "kv_alarm",
        .gauge,
        labels: [.alarm],
        help: "1 while the alarm is active; see docs/operations/alarms.md."
    )
    package static let logLinesDroppedTotal = Metric(
        "kv_log_lines_dropped_total",
        .counter,
        help: "Log lines dropped because standard error was not read fast enough."
    )
    package static let certificateExpiry = Metric(
        "kv_certificate_expiry_timestamp_seconds",
        .gauge,
        .seconds,
        help: "Earliest expiry of the certificates in use, in seconds since 1970; 0 without TLS."
    )
    package static let featureLevel = Metric(
        "kv_feature_level",
        .gauge,
        help: "The cluster's feature level. Versions that do not support this level cannot open the data."
    )
    package static let diskFreeBytes = Metric(
        "kv_disk_free_bytes",
        .gauge,
        .bytes,
        labels: [.place],
        help: "Free space on the disk."
    )
    package static let diskSizeBytes = Metric(
        "kv_disk_size_bytes",
        .gauge,
        .bytes,
        labels: [.place],
        help: "Size of the disk."
    )
    package static let memoryLimitBytes = Metric(
        "kv_memory_limit_bytes",
        .gauge,
        .bytes,
        help: "Memory limit of the process: its cgroup limit, or else the machine's memory."
    )
    package static let processMaxDescriptors = Metric(
        "process_max_fds",
        .gauge,
        help: "File descriptors that the process may open."
    )
    package static let processThreads = Metric(
        "process_threads",
        .gauge,
        help: "Threads of the process."
    )
    package static let processVirtualBytes = Metric(
        "process_virtual_memory_bytes",
        .gauge,
        .bytes,
        help: "Address space of the process."
    )
}
