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
    package static let etcdSnapshotsTotal = Metric(
        "kv_etcd_snapshots_total",
        .counter,
        labels: [.outcome],
        help: "Snapshot files that etcd clients requested at this node, by outcome: sent or failed."
    )
    package static let etcdSnapshotBytesTotal = Metric(
        "kv_etcd_snapshot_bytes_total",
        .counter,
        .bytes,
        help: "Bytes of snapshot files that this node has sent to etcd clients."
    )
}
