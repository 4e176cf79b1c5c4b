// The metrics of the keyspace that the `etcd` listener serves.

extension Metric {
    package static let etcdRevision = Metric(
        "kv_etcd_revision",
        .gauge,
        help: "The revision of the etcd keyspace that this node serves."
    )
    package static let etcdCompactedRevision = Metric(
        "kv_etcd_compacted_revision",
        .gauge,
        help: "The revision at which the etcd keyspace was last compacted."
    )
    package static let etcdKeys = Metric("kv_etcd_keys", .gauge, help: "Keys in the etcd keyspace.")
    package static let etcdLiveBytes = Metric(
        "kv_etcd_live_bytes",
        .gauge,
        help: "The length of the etcd keyspace's current keys and values."
    )
    package static let etcdStoredBytes = Metric(
        "kv_etcd_stored_bytes",
        .gauge,
        help: "The length of the etcd keyspace's keys and values, including old versions."
    )
    package static let etcdLeases = Metric("kv_etcd_leases", .gauge, help: "Leases in the etcd keyspace.")
    package static let etcdWatches = Metric("kv_etcd_watches", .gauge, help: "Watches of etcd clients at this node.")
    package static let etcdLaggingWatches = Metric(
        "kv_etcd_lagging_watches",
        .gauge,
        help: "Watches of etcd clients at this node that are catching up from stored events."
    )
}
