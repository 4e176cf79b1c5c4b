// The metrics of eviction.

extension Metric {
    package static let evictedKeysTotal = Metric(
        "kv_evicted_keys_total",
        .counter,
        help: "Keys that were evicted on this node; every replica counts them."
    )
    package static let evictionUsedBytes = Metric(
        "kv_eviction_used_bytes",
        .gauge,
        .bytes,
        labels: [.scope],
        help: "Estimated size of the keys under an eviction rule, in the whole cluster; every node reports the same."
    )
    package static let evictionLimitBytes = Metric(
        "kv_eviction_limit_bytes",
        .gauge,
        .bytes,
        labels: [.scope],
        help: "Limit of an eviction rule; 0 for no limit."
    )
}
