// The metrics of the shards' change history.

extension Metric {
    package static let historyBytes = Metric(
        "kv_history_bytes",
        .gauge,
        .bytes,
        labels: [.group],
        help: "Uncompressed size of the changes that this replica keeps for the change stream; absent while it is off."
    )
    package static let historyOldestTime = Metric(
        "kv_history_oldest_timestamp_seconds",
        .gauge,
        .seconds,
        labels: [.group],
        help: "Time of the oldest change that this replica keeps, in seconds since 1970; absent if it keeps none."
    )
    package static let historyTrimsTotal = Metric(
        "kv_history_trims_total",
        .counter,
        labels: [.group],
        help:
            "Trims of a shard's history that this node proposed as the group's leader; absent while the stream is off."
    )
}
