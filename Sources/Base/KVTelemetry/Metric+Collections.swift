// The metrics of hashes, lists, sets and sorted sets.

extension Metric {
    package static let keys = Metric(
        "kv_keys",
        .gauge,
        labels: [.group, .type],
        help: "Stored keys by type; an estimate from the leader's background count, only in groups with collections "
            + "or long strings."
    )
    package static let dataBytes = Metric(
        "kv_data_bytes",
        .gauge,
        .bytes,
        labels: [.group, .type],
        help: "Uncompressed size of keys and values by type; an estimate from the same count as kv_keys."
    )
    package static let orphanedBytes = Metric(
        "kv_orphaned_bytes",
        .gauge,
        .bytes,
        labels: [.group],
        help: "Size of deleted collections and long strings that wait for the collector; an estimate from the same "
            + "count as kv_keys."
    )
    package static let orphansFoundTotal = Metric(
        "kv_orphans_found_total",
        .counter,
        labels: [.group],
        help: "Deleted, replaced or expired collections and long strings whose rows the collector found on this node."
    )
    package static let expiredKeysTotal = Metric(
        "kv_expired_keys_total",
        .counter,
        help: "Expired keys that were removed or replaced on this node; every replica counts them."
    )
    package static let expiryDelaySeconds = Metric(
        "kv_expiry_delay_seconds",
        .gauge,
        help: "How far the leaders on this node are behind in finding expired keys."
    )
    package static let unindexedTables = Metric(
        "kv_unindexed_tables",
        .gauge,
        help: "SSTables from an older release whose expiry index is not on disk yet."
    )
    package static let leaderScriptsTotal = Metric(
        "kv_leader_scripts_total",
        .counter,
        labels: [.group],
        help: "Scripts and requests over several slots that this node ran as the group's leader."
    )
    package static let unloggedScriptsTotal = Metric(
        "kv_unlogged_scripts_total",
        .counter,
        labels: [.group],
        help: "Scripts, transactions and sequences that changed nothing, and needed no log entry."
    )
    package static let executorWritesTotal = Metric(
        "kv_executor_writes_total",
        .counter,
        labels: [.group],
        help: "Plain writes that ran together with scripts, so that no script waited for their commit."
    )
    package static let largeWritePartsTotal = Metric(
        "kv_large_write_parts_total",
        .counter,
        labels: [.group],
        help: "Parts of up to 256 KiB that this node logged for atomic writes that exceed one log entry."
    )
    package static let blockedClients = Metric(
        "kv_blocked_clients",
        .gauge,
        help: "Clients of this node that wait in a blocking command."
    )
}
