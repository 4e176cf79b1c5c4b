// The metrics of the `resp_sentinel` listener.

extension Metric {
    package static let sentinelMasterID = Metric(
        "kv_sentinel_master_id",
        .gauge,
        help: "The node that this node's sentinel names as the master; 0 if it knows no ready node."
    )
    package static let sentinelSwitchesTotal = Metric(
        "kv_sentinel_switches_total",
        .counter,
        help: "Times that this node's sentinel replaced the master."
    )
}
