import KVService
import KVTelemetry
import NIOCore
import Synchronization

/// The parts of pub/sub and CLIENT TRACKING that all connections of a listener share.
final class MessageCenter: Sendable {
    let hub: MessageHub
    /// Whether every user may read every channel, as on a sentinel, whose channels carry only addresses.
    let isPublic: Bool
    let scope: MessageScope
    let tracking: TrackingTotals
    let delivered: Counter
    let invalidations: Counter
    let slowSubscribers: Counter
    let cutOffClients: Counter
    let revokedClients: Counter
    /// The number of connections that have a subscription.
    let subscriberCount = Atomic(0)
    private let allSubscribers = Mutex<[LoopSubscribers]>([])

    init(_ hub: MessageHub, _ settings: RESPSettings, _ registry: MetricRegistry) {
        self.hub = hub
        (isPublic, scope) = (settings.role == .sentinel, settings.role.messageScope)
        tracking = TrackingTotals(settings, registry.gauge(.trackedKeys))
        delivered = registry.counter(.messagesDeliveredTotal)
        invalidations = registry.counter(.invalidationsTotal)
        slowSubscribers = registry.counter(.rejectedTotal, settings.role.transportName, "slow_subscriber")
        cutOffClients = registry.counter(.rejectedTotal, settings.role.transportName, "cut_off")
        revokedClients = registry.counter(.rejectedTotal, settings.role.transportName, "revoked")
        // These metrics describe the node's hub, which a sentinel does not use.
        guard settings.role != .sentinel else { return }
        registry.collect { registry in
            let statistics = hub.statistics
            for (kind, label) in [
                (Subscription.Kind.channel, "channel"), (.pattern, "pattern"), (.shardChannel, "shard_channel"),
            ] {
                registry.gauge(.subscriptions, label).set(Double(statistics.subscriptions[kind, default: 0]))
            }
            registry.counter(.messagesPublishedTotal).set(statistics.published)
            registry.counter(.messageQueueDropsTotal).set(statistics.restarts)
            registry.gauge(.messageQueueBytes).set(Double(statistics.queuedBytes))
        }
    }

    var loops: [LoopSubscribers] { allSubscribers.withLock { $0 } }

    func add(_ subscribers: LoopSubscribers) { allSubscribers.withLock { $0.append(subscribers) } }

    /// Makes every event loop evict tracked keys until the totals are within their limits.
    func trimTrackedKeys() {
        let all = loops
        for subscribers in all { subscribers.eventLoop.execute { subscribers.tracked.trim(sharedBy: all.count) } }
    }

    /// The lines of INFO's section `clients`.
    var clientLines: [(String, String)] {
        [
            ("pubsub_clients", String(subscriberCount.load(ordering: .relaxed))),
            ("tracking_clients", String(tracking.current.clients)),
        ]
    }

    /// The lines of INFO's section `stats`, with the channels and patterns of the nodes in `scope`.
    func statisticLines(in scope: MessageScope) -> [(String, String)] {
        let totals = tracking.current
        return [
            ("pubsub_channels", hub.nameCount(of: .channel, in: scope)),
            ("pubsub_patterns", hub.nameCount(of: .pattern, in: scope)),
            ("pubsubshard_channels", hub.nameCount(of: .shardChannel, in: scope)), ("tracking_total_keys", totals.keys),
            ("tracking_total_items", totals.items), ("tracking_total_prefixes", totals.prefixes),
        ].map { ($0, String($1)) }
    }
}
