// The metrics of the standby. Every node reports all but the last for the whole standby.

extension Metric {
    package static let standbyNodes = Metric(
        "kv_standby_nodes",
        .gauge,
        help: "Nodes in standby zones."
    )
    package static let standbyRecoveryPoint = Metric(
        "kv_standby_recovery_point_timestamp_seconds",
        .gauge,
        .seconds,
        help: "Time before which the standby has every write, in seconds since 1970; 0 if there is none."
    )
    package static let standbyLagSeconds = Metric(
        "kv_standby_lag_seconds",
        .gauge,
        .seconds,
        help: "Age of the standby's recovery point; 0 if there is none."
    )
    package static let standbyConsistent = Metric(
        "kv_standby_consistent",
        .gauge,
        help: "1 if the cluster has a standby that holds each transaction whole or not at all."
    )
    package static let standbyKeptTablets = Metric(
        "kv_standby_kept_tablets",
        .gauge,
        help: "Old copies of shards that this node keeps until the standby has newer ones."
    )
}
