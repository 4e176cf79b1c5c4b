// The metrics of pub/sub and CLIENT TRACKING.

extension Metric {
    package static let subscriptions = Metric(
        "kv_subscriptions",
        .gauge,
        labels: [.type],
        help: "Subscriptions of this node's clients, by type: channel, pattern or shard_channel."
    )
    package static let messagesPublishedTotal = Metric(
        "kv_messages_published_total",
        .counter,
        help: "Messages that clients and scripts published on this node."
    )
    package static let messagesDeliveredTotal = Metric(
        "kv_messages_delivered_total",
        .counter,
        help: "Messages and keyspace notifications sent to this node's subscribers, counted for each subscription."
    )
    package static let messageQueueBytes = Metric(
        "kv_message_queue_bytes",
        .gauge,
        .bytes,
        help: "Size of the messages that wait for peers or for this node's event loops."
    )
    package static let messageQueueDropsTotal = Metric(
        "kv_message_queue_drops_total",
        .counter,
        help: "Times that waiting messages were dropped, because their queue overflowed or a peer did not answer."
    )
    package static let trackedKeys = Metric(
        "kv_tracked_keys",
        .gauge,
        help: "Keys that this node remembers for clients with CLIENT TRACKING."
    )
    package static let invalidationsTotal = Metric(
        "kv_invalidations_total",
        .counter,
        help: "Invalidations sent to this node's clients with CLIENT TRACKING."
    )
}
