package import KVBase
package import KVRequests
import Synchronization

package struct MessageStatistics: Sendable {
    /// The subscriptions of this node's clients.
    package var subscriptions: [Subscription.Kind: Int] = [:]
    /// The messages that clients and scripts published here.
    package var published: UInt64 = 0
    /// How often a queue was dropped, because it overflowed or its peer did not answer.
    package var restarts: UInt64 = 0
    package var queuedBytes = 0
}

/// Routes published messages and key changes to the peers and event loops that have subscribers.
///
/// Thread-safe. Callbacks run on the calling thread, after the lock is released. See docs/design/messages.md.
package final class MessageHub: Sendable {
    package let limits: MessageLimits
    private let router: Mutex<MessageRouter>
    private let wanted = Atomic<UInt16>(0)
    private let lacksContact = Atomic(false)
    /// The observers to notify when the node loses contact with its cluster.
    package let cutOffObservers = Observers()

    package init(limits: MessageLimits = MessageLimits(), keyspaceFlags: KeyspaceFlags = []) {
        self.limits = limits
        router = Mutex(MessageRouter(limits, keyspaceFlags))
    }

    private func change<Value: Sendable>(_ body: (inout MessageRouter) -> Value) -> Value {
        let (value, effects) = router.withLock { router in
            let value = body(&router)
            wanted.store(router.wantedEvents.rawValue, ordering: .releasing)
            return (value, exchange(&router.effects, with: []))
        }
        for effect in effects { effect() }
        return value
    }

    // MARK: Outlets

    /// Adds a queue for a peer or an event loop.
    ///
    /// When `wake` is called, the owner must call `take` until the queue is empty. If `hasMissed` is set, the queue
    /// starts with a `restart` record.
    package func attach(
        isPeer: Bool,
        node: NodeID? = nil,
        scope: MessageScope = .cluster,
        hasMissed: Bool = false,
        wake: @escaping @Sendable () -> Void
    ) -> MessageOutlet {
        let outlet = MessageOutlet(isPeer: isPeer, node: node, scope: scope, wake: wake)
        change { $0.attach(outlet, hasMissed: hasMissed) }
        return outlet
    }

    /// Removes a peer and its subscribers.
    ///
    /// Returns true if the peer had acknowledged every record that was queued for it.
    @discardableResult
    package func detach(_ peer: MessageOutlet) -> Bool {
        change { router in
            defer { router.detach(peer) }
            return peer.unsettledBytes == 0
        }
    }

    /// Sets whether a peer's backlog may delay this node's publishers and new subscribers; by default it does.
    package func set(_ peer: MessageOutlet, isAwaited: Bool) { change { $0.set(peer, isAwaited: isAwaited) } }

    package func take(from outlet: MessageOutlet) -> MessageOutlet.Batch? { router.withLock { _ in outlet.take() } }

    /// Notes that the batches up to a position have been handled.
    package func settle(_ outlet: MessageOutlet, through position: UInt64) {
        change { $0.settle(outlet, through: position) }
    }

    /// Drops a peer's queue and sends the peer a `restart` record.
    ///
    /// Call this if the peer may have missed the batch that ends at `position`. The method does nothing if that batch
    /// has already been handled or dropped.
    package func restart(_ peer: MessageOutlet, afterLosing position: UInt64) {
        change { if position > peer.settled { $0.restart(peer) } }
    }

    /// Calls `completion` once all records that are currently queued for any awaited outlet have been handled or dropped.
    package func whenSettled(_ completion: @escaping @Sendable () -> Void) { change { $0.whenSettled(completion) } }

    /// Like `whenSettled`, but waits only for these peers.
    package func whenSettled(at nodes: ArraySlice<NodeID>, _ completion: @escaping @Sendable () -> Void) {
        for index in nodes.indices {
            let next: @Sendable () -> Void = { [self] in whenSettled(at: nodes[(index + 1)...], completion) }
            if router.withLock({ $0.whenSettled(at: nodes[index], next) }) { return }
        }
        completion()
    }

    /// Applies a peer's batch, up to its first malformed record.
    package func receive(_ bytes: UnsafeRawBufferPointer, from peer: MessageOutlet) throws(DecodingError) {
        try change { router in
            Result { () throws(DecodingError) in try MessageRecord.read(bytes) { router.receive($0, from: peer) } }
        }.get()
    }

    /// Whether the node has lost contact with its cluster, so that subscribers would miss messages without noticing.
    package var isCutOff: Bool { lacksContact.load(ordering: .acquiring) }

    package func note(isCutOff: Bool) {
        if !lacksContact.exchange(isCutOff, ordering: .acquiringAndReleasing), isCutOff { cutOffObservers.notify() }
    }

    // MARK: Subscribers

    /// Adds one subscriber to each of these distinct subscriptions; adds none if a limit would be exceeded.
    package func subscribe(_ subscriptions: [Subscription], at outlet: MessageOutlet) throws(ServiceError) {
        try change { router in
            Result { () throws(ServiceError) in
                try router.checkRoom(for: subscriptions)
                for subscription in subscriptions { router.count(subscription, 1, at: outlet) }
            }
        }.get()
    }

    /// Removes one subscriber from each subscription.
    ///
    /// - Precondition: the outlet has a subscriber for each subscription.
    package func unsubscribe(_ subscriptions: [Subscription], at outlet: MessageOutlet) {
        change { router in for subscription in subscriptions { router.count(subscription, -1, at: outlet) } }
    }

    package func subscriberCount(of subscription: Subscription, in scope: MessageScope = .cluster) -> Int {
        router.withLock { router in
            scope == .node
                ? router.localCount(of: subscription) : router.index[subscription].reduce(0) { $0 + $1.count }
        }
    }

    /// The number of deliveries that a message would cause, including those through patterns.
    package func receiverCount(
        on channel: UnsafeRawBufferPointer,
        _ kind: Subscription.Kind,
        in scope: MessageScope
    ) -> Int {
        change { $0.receiverCount(on: channel, kind, in: scope) }
    }

    /// The channels or patterns that have subscribers, in no particular order.
    package func names(of kind: Subscription.Kind, in scope: MessageScope) -> [[UInt8]] {
        let (all, own) = router.withLock { router in
            scope == .node
                ? ([], router.outlets.filter { !$0.isPeer }.map(\.interest)) : (router.index.subscriptions, [])
        }
        return (all + Set(own.flatMap(\.keys))).filter { $0.kind == kind }.map(\.name)
    }

    /// The number of distinct channels or patterns of this kind that have subscribers.
    package func nameCount(of kind: Subscription.Kind, in scope: MessageScope = .cluster) -> Int {
        router.withLock { scope == .node ? $0.localNameCounts[kind, default: 0] : $0.index.count(of: kind) }
    }

    // MARK: Messages and events

    /// Queues a message for the subscribers of all nodes, and counts those in `scope`.
    ///
    /// If a queue is congested, the publisher should call `whenSettled` and pause until it completes.
    @discardableResult
    package func publish(
        _ payload: UnsafeRawBufferPointer,
        on channel: UnsafeRawBufferPointer,
        _ kind: Subscription.Kind,
        counting scope: MessageScope = .cluster
    ) -> (receivers: Int, isCongested: Bool) {
        change { router in
            let receivers = router.publishForClient(payload, on: channel, kind)
            let counted = scope == .node ? router.receiverCount(on: channel, kind, in: scope) : receivers
            return (counted, receivers > 0 && router.isCongested)
        }
    }

    /// Sets the slots whose keyspace events also reach outlets with the scope `.node`, although peers lead them.
    ///
    /// A replica in a Redis Cluster reports the writes of its master in this way.
    package func relayEvents(of slots: SlotSet?) { router.withLock { $0.relayedSlots = slots } }

    /// How many messages clients and scripts have published here.
    package var messageCount: UInt64 { router.withLock { $0.statistics.published } }

    /// Calls `completion` once the peers have got or lost the messages that were published after a `messageCount`.
    ///
    /// Returns a number for `giveUp`. If there is nothing to wait for, it returns nil and never calls `completion`.
    package func awaitDelivery(after mark: UInt64 = 0, _ completion: @escaping @Sendable () -> Void) -> UInt64? {
        change { $0.awaitDelivery(after: mark, completion) }
    }

    /// Ends a wait for delivery, by dropping the queues of the peers that have not confirmed its messages.
    package func giveUp(_ delivery: UInt64) { change { $0.giveUp(delivery) } }

    /// The event classes that have a subscriber on any node.
    ///
    /// Reading this property takes no lock.
    package var wantedEvents: KeyspaceFlags { KeyspaceFlags(rawValue: wanted.load(ordering: .acquiring)) }

    package var wantsKeyEvents: Bool { !wantedEvents.isEmpty }

    /// Publishes a log entry's keyspace events to subscribers.
    ///
    /// A leader on this node calls this method after it has applied the entry.
    package func report(_ events: KeyEvents, toTrackers: Bool = true) {
        if wantsKeyEvents { change { $0.report(events, toTrackers: toTrackers) } }
    }

    /// Passes a log entry's events to the CLIENT TRACKING clients alone.
    package func invalidate(after changes: [WrittenEvents]) {
        change { router in for (events, writers) in changes { router.invalidate(after: events, of: writers) } }
    }

    /// Invalidates the caches of these peers' CLIENT TRACKING clients.
    package func invalidateAll(at peers: Set<NodeID>) { change { $0.invalidateAll(at: peers) } }

    /// Invalidates the caches of this node's CLIENT TRACKING clients, because key changes may have been missed.
    package func invalidateAll() { change { $0.invalidateAll() } }

    package var keyspaceFlags: KeyspaceFlags { router.withLock { $0.setting.flags } }

    /// Changes `notify-keyspace-events` on all nodes; `now` is the wall clock in milliseconds.
    package func setKeyspaceFlags(_ flags: KeyspaceFlags, now: UInt64) {
        change { $0.adopt(KeyspaceSetting(flags: flags, stamp: max(now, $0.setting.stamp + 1))) }
    }

    package var statistics: MessageStatistics {
        router.withLock { router in
            var statistics = router.statistics
            statistics.queuedBytes = router.outlets.reduce(0) { $0 + $1.unsettledBytes }
            return statistics
        }
    }
}
