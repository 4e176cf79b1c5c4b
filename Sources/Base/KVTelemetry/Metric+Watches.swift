// The metrics of change stream consumers.

extension Metric {
    package static let watches = Metric(
        "kv_watches",
        .gauge,
        help: "Open queries for changes at this node; an idle watch has one."
    )
    package static let watchCompactedTotal = Metric(
        "kv_watch_compacted_total",
        .counter,
        help: "Queries for changes whose position was no longer kept; raise the retention if this grows."
    )
    package static let watchEventsTotal = Metric(
        "kv_watch_events_total",
        .counter,
        help: "Events that this node gave to consumers of the change stream."
    )
    package static let watchReadsTotal = Metric(
        "kv_watch_reads_total",
        .counter,
        help: "Reads of replicas that single queries for changes needed; waiting needs none."
    )
    package static let watchTailBytes = Metric(
        "kv_watch_tail_bytes",
        .gauge,
        .bytes,
        help: "Memory for the latest changed keys, which all watches of this node share."
    )
}
