// The metrics of the placement driver.

extension Metric {
    package static let placementStepsTotal = Metric(
        "kv_placement_steps_total",
        .counter,
        labels: [.goal],
        help: "Steps that the placement driver began on this node, by goal."
    )
    package static let placementStepsUnderWay = Metric(
        "kv_placement_steps_under_way",
        .gauge,
        help: "Unfinished placement steps; 0 unless this node leads group 0."
    )
    package static let placementMovedBytesTotal = Metric(
        "kv_placement_moved_bytes_total",
        .counter,
        .bytes,
        help: "Size of the groups whose transfer the placement driver began on this node."
    )
    package static let placementUnmetSeconds = Metric(
        "kv_placement_unmet_seconds",
        .gauge,
        .seconds,
        labels: [.goal],
        help: "Time for which an unmet placement goal has had no new step; 0 unless this node leads group 0."
    )
    package static let placementUnderReplicatedGroups = Metric(
        "kv_placement_under_replicated_groups",
        .gauge,
        help: "Groups with too few working replicas; 0 unless this node leads group 0."
    )
    package static let multiSlotRequestsTotal = Metric(
        "kv_multi_slot_requests_total",
        .counter,
        help: "Atomic requests over several slots that this node served as a leader."
    )
}
