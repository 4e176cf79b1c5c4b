// The metrics of transactions across groups.

extension Metric {
    package static let transactionJobsTotal = Metric(
        "kv_transaction_jobs_total",
        .counter,
        help: "Requests across groups that this node committed as the coordinator; a sequence counts as one."
    )
    package static let transactionJobsWaiting = Metric(
        "kv_transaction_jobs_waiting",
        .gauge,
        help: "Requests across groups that wait for a round; 0 unless this node leads shard 0."
    )
    package static let transactionRoundsTotal = Metric(
        "kv_transaction_rounds_total",
        .counter,
        labels: [.outcome],
        help: "Batches of requests across groups that this node coordinated, by outcome: committed or abandoned."
    )
    package static let optionalSequencesTotal = Metric(
        "kv_transaction_pipelines_total",
        .counter,
        labels: [.outcome],
        help: "Pipelines over several groups that came to this node as the coordinator: committed, or declined."
    )
    package static let transactionPassesTotal = Metric(
        "kv_transaction_passes_total",
        .counter,
        help: "Runs of this node's rounds; a round runs again if it needs further locks or rows."
    )
    package static let transactionFetchedBytesTotal = Metric(
        "kv_transaction_fetched_bytes_total",
        .counter,
        .bytes,
        help: "Size in memory of the rows that this node fetched from the groups as the coordinator."
    )
    package static let lockedShards = Metric(
        "kv_locked_shards",
        .gauge,
        help: "Shards that this node leads and in which a transaction across groups holds locks."
    )
    package static let locksResolvedTotal = Metric(
        "kv_locks_resolved_total",
        .counter,
        help: "Shards that this node unlocked as their leader, because the coordinator did not do so in time."
    )
    package static let lockWaitSeconds = Metric(
        "kv_lock_wait_seconds",
        .histogram(bounds: latencyBounds),
        .seconds,
        help: "Time that a request waited for the locks of a transaction across groups; only waits are counted."
    )
}
