import KVBase
import KVRequests

/// Decides which outlets get which records; `MessageHub` holds it under a lock.
struct MessageRouter {
    private struct Waiter {
        var positions: [(outlet: MessageOutlet, position: UInt64)]
        let completion: @Sendable () -> Void

        var isReady: Bool { positions.allSatisfy { $0.outlet.settled >= $0.position } }
    }

    /// The outlets that have subscribers for a channel.
    private struct Route {
        let channel: Subscription
        var outlets: [MessageOutlet] = []
        var subscriberCount = 0
        var localCount = 0
    }

    let limits: MessageLimits
    private(set) var index = SubscriptionIndex<MessageOutlet>()
    private(set) var outlets: [MessageOutlet] = []
    private(set) var setting: KeyspaceSetting
    var statistics = MessageStatistics()
    /// The calls to make once the lock is released.
    var effects: [@Sendable () -> Void] = []
    private var waiters: [Waiter] = []
    /// The waiters for clients' messages, by number, in ascending order.
    private var deliveries: [(number: UInt64, waiter: Waiter)] = []
    private var lastDelivery: UInt64 = 0
    private var subscriptionBytes = 0
    /// The number of distinct names of each kind that have subscribers on this node.
    private(set) var localNameCounts: [Subscription.Kind: Int] = [:]
    /// See `MessageHub.relayEvents`.
    var relayedSlots: SlotSet?
    /// Separate counts of the listeners for keyspace notifications and for CLIENT TRACKING.
    ///
    /// Each subscription counts once per outlet.
    private var listeners = (notifications: 0, changes: 0)
    /// Caches the route for consecutive messages on one channel; any change of subscriptions clears it.
    private var lastRoute: Route?

    init(_ limits: MessageLimits, _ flags: KeyspaceFlags) {
        self.limits = limits
        setting = KeyspaceSetting(flags: flags, stamp: 0)
    }

    private var notifies: Bool { listeners.notifications > 0 && setting.flags.publishes }
    var wantedEvents: KeyspaceFlags { (notifies ? setting.flags : []).union(listeners.changes > 0 ? .usual : []) }
    var isCongested: Bool { outlets.contains { $0.isAwaited && $0.unsettledBytes > limits.congestedBytes } }

    // MARK: Outlets

    mutating func attach(_ outlet: MessageOutlet, hasMissed: Bool) {
        outlets.append(outlet)
        if hasMissed { append(.restart, to: outlet) }
        if outlet.isPeer { sendState(to: outlet) }
    }

    mutating func detach(_ outlet: MessageOutlet) {
        outlets.removeAll { $0 === outlet }
        forgetInterest(of: outlet)
        outlet.dropQueue()
        effects += outlet.takeAnswers()
        releaseWaiters()
        invalidateAll()
    }

    /// Drops an outlet's queue, and sends it a `restart` record.
    mutating func restart(_ outlet: MessageOutlet) {
        statistics.restarts += 1
        outlet.dropQueue()
        effects += outlet.takeAnswers()
        releaseWaiters()
        append(.restart, to: outlet)
        outlet.restartEnd = outlet.written
        guard outlet.isPeer else { return append(.allChanged, to: outlet) }
        sendState(to: outlet)
        invalidateAll()
    }

    private mutating func sendState(to peer: MessageOutlet) {
        if setting.stamp > 0 { append(.setting(setting), to: peer) }
        for subscription in index.subscriptions {
            let count = localCount(of: subscription)
            if count > 0 { append(.interest(subscription, count: count), to: peer) }
        }
        peer.trackingKnownAt = localCount(of: .changes) > 0 ? peer.written : nil
    }

    mutating func settle(_ outlet: MessageOutlet, through position: UInt64) {
        outlet.settle(through: position)
        effects += outlet.takeAnswers()
        if let known = outlet.trackingKnownAt, outlet.settled >= known {
            // The peer has only just learned that this node's clients track keys. It may not have reported earlier
            // changes, so invalidate all tracked keys.
            outlet.trackingKnownAt = nil
            invalidateAll()
        }
        releaseWaiters()
    }

    mutating func whenSettled(_ completion: @escaping @Sendable () -> Void) {
        let positions = outlets.filter { $0.isAwaited && $0.unsettledBytes > 0 }.map {
            (outlet: $0, position: $0.written)
        }
        guard !positions.isEmpty else { return effects.append(completion) }
        waiters.append(Waiter(positions: positions, completion: completion))
    }

    /// Returns false, and drops `completion`, if nothing is on its way to the peer.
    func whenSettled(at node: NodeID, _ completion: @escaping @Sendable () -> Void) -> Bool {
        guard let peer = outlets.first(where: { $0.node == node }), peer.unsettledBytes > 0 else { return false }
        peer.hold(completion)
        return true
    }

    mutating func awaitDelivery(after mark: UInt64, _ completion: @escaping @Sendable () -> Void) -> UInt64? {
        // A peer that has yet to confirm a restart is about to disconnect its subscribers.
        let positions = outlets.filter { outlet in
            outlet.isPeer && outlet.isAwaited && outlet.settled >= outlet.restartEnd && outlet.lastMessage.number > mark
                && outlet.lastMessage.end > outlet.settled
        }.map { (outlet: $0, position: $0.lastMessage.end) }
        guard !positions.isEmpty else { return nil }
        lastDelivery += 1
        deliveries.append((lastDelivery, Waiter(positions: positions, completion: completion)))
        return lastDelivery
    }

    mutating func giveUp(_ delivery: UInt64) {
        guard delivery >= deliveries.first?.number ?? .max else { return }
        for (outlet, position) in deliveries.first(where: { $0.number == delivery })?.waiter.positions ?? []
        where outlet.settled < position {
            restart(outlet)
        }
    }

    mutating func set(_ outlet: MessageOutlet, isAwaited: Bool) {
        outlet.isAwaited = isAwaited
        guard !isAwaited else { return }
        for index in waiters.indices { waiters[index].positions.removeAll { $0.outlet === outlet } }
        for index in deliveries.indices { deliveries[index].waiter.positions.removeAll { $0.outlet === outlet } }
        releaseWaiters()
    }

    private mutating func releaseWaiters() {
        // Positions only grow, so waiters become ready in the order in which they were added.
        let ready = waiters.prefix(while: \.isReady).map(\.completion)
        effects += ready
        waiters.removeFirst(ready.count)
        guard !deliveries.isEmpty else { return }
        effects += deliveries.filter(\.waiter.isReady).map(\.waiter.completion)
        deliveries.removeAll(where: \.waiter.isReady)
    }

    private mutating func send(_ record: MessageRecord, to outlet: MessageOutlet) {
        if outlet.unsettledBytes > limits.queueBytesMax { restart(outlet) }
        append(record, to: outlet)
    }

    private mutating func append(_ record: MessageRecord, to outlet: MessageOutlet) {
        if outlet.append(record, batchBytes: limits.batchBytes) { effects.append(outlet.wake) }
    }

    private mutating func tellPeers(_ record: MessageRecord) {
        for outlet in outlets where outlet.isPeer { send(record, to: outlet) }
    }

    // MARK: Interest

    func localCount(of subscription: Subscription) -> Int {
        index[subscription].reduce(0) { $0 + ($1.member.isPeer ? 0 : $1.count) }
    }

    func checkRoom(for added: [Subscription]) throws(ServiceError) {
        try limits.check(
            bytes: added.reduce(subscriptionBytes) { $0 + $1.byteCount },
            patterns: localNameCounts[.pattern, default: 0]
                + added.count { $0.kind == .pattern && localCount(of: $0) == 0 }
        )
    }

    /// Adds or removes one subscriber at an event loop of this node.
    mutating func count(_ subscription: Subscription, _ change: Int, at outlet: MessageOutlet) {
        let before = localCount(of: subscription)
        set(outlet.interest[subscription, default: 0] + change, of: outlet, for: subscription)
        subscriptionBytes += change * subscription.byteCount
        statistics.subscriptions[subscription.kind, default: 0] += change
        if before == 0 || before + change == 0 { localNameCounts[subscription.kind, default: 0] += change }
        tellPeers(.interest(subscription, count: before + change))
    }

    private mutating func set(_ count: Int, of outlet: MessageOutlet, for subscription: Subscription) {
        let change = (count > 0 ? 1 : 0) - (outlet.interest[subscription] == nil ? 0 : 1)
        outlet.interest[subscription] = count > 0 ? count : nil
        index.set(count, of: outlet, for: subscription)
        lastRoute = nil
        if subscription == .changes { listeners.changes += change }
        if change != 0, subscription.mayHearNotifications { listeners.notifications += change }
    }

    private mutating func forgetInterest(of outlet: MessageOutlet) {
        for subscription in Array(outlet.interest.keys) { set(0, of: outlet, for: subscription) }
    }

    // MARK: Messages and events

    /// Queues a message once for each outlet that has subscribers; returns the number of subscribers on all nodes.
    @discardableResult
    mutating func publish(
        _ payload: UnsafeRawBufferPointer,
        on channel: UnsafeRawBufferPointer,
        _ kind: Subscription.Kind,
        isFromPeer: Bool = false
    ) -> Int {
        let route = route(for: channel, kind)
        for outlet in route.outlets {
            if isFromPeer, outlet.isPeer || outlet.scope == .node && isPeersEvent(payload, on: channel, kind) {
                continue
            }
            send(.message(kind, channel: channel, payload: payload), to: outlet)
        }
        return route.subscriberCount
    }

    /// Like `publish`, for the message of a client or a script.
    mutating func publishForClient(
        _ payload: UnsafeRawBufferPointer,
        on channel: UnsafeRawBufferPointer,
        _ kind: Subscription.Kind
    ) -> Int {
        statistics.published += 1
        let route = route(for: channel, kind)
        for outlet in route.outlets {
            send(.message(kind, channel: channel, payload: payload), to: outlet)
            outlet.lastMessage = (statistics.published, outlet.written)
        }
        return route.subscriberCount
    }

    /// Whether a peer's message is a keyspace event that this node would not report in a Redis Cluster.
    private func isPeersEvent(
        _ payload: UnsafeRawBufferPointer,
        on channel: UnsafeRawBufferPointer,
        _ kind: Subscription.Kind
    ) -> Bool {
        guard kind == .channel, let (event, key) = KeyspaceChannel.event(on: channel, message: payload) else {
            return false
        }
        // Only a master reports why it has removed a key.
        return event == .expired || event == .evicted || relayedSlots?.contains(Array(key)) != true
    }

    mutating func receiverCount(
        on channel: UnsafeRawBufferPointer,
        _ kind: Subscription.Kind,
        in scope: MessageScope
    ) -> Int {
        let route = route(for: channel, kind)
        return scope == .node ? route.localCount : route.subscriberCount
    }

    private mutating func route(for channel: UnsafeRawBufferPointer, _ kind: Subscription.Kind) -> Route {
        if let lastRoute, lastRoute.channel.equals(kind, channel) { return lastRoute }
        var route = Route(channel: Subscription(kind, Array(channel)))
        index.visit(route.channel) { _, shares in
            for share in shares {
                route.subscriberCount += share.count
                if !share.member.isPeer { route.localCount += share.count }
                if !route.outlets.contains(where: { $0 === share.member }) { route.outlets.append(share.member) }
            }
        }
        lastRoute = route
        return route
    }

    mutating func report(_ events: KeyEvents, toTrackers: Bool) {
        if toTrackers { invalidate(after: events, of: nil) }
        guard notifies else { return }
        events.visit { event, key in
            guard event != .flush, Database(of: key) != .system else { return }
            KeyspaceChannel.notifications(of: event, key, setting.flags) { channel, message in
                channel.withUnsafeBytes { name in message.withUnsafeBytes { _ = publish($0, on: name, .channel) } }
            }
        }
    }

    mutating func invalidate(after events: KeyEvents, of writers: Writers?) {
        let trackers = index[.changes].map(\.member)
        guard !trackers.isEmpty else { return }
        events.visit { event, key in
            if event == .flush {
                for outlet in trackers { send(.allChanged, to: outlet) }
                return
            }
            // Another event for the same key always follows `.new`.
            guard event != .new, Database(of: key) != .system else { return }
            let name = UnsafeRawBufferPointer(rebasing: Database.name(of: key))
            let writer = writers?.writer(of: event, key)
            for outlet in trackers {
                // Only the writer's own node needs its name, and a node of an older release has no such writer.
                if let writer, !outlet.isPeer || outlet.node == writer.node {
                    send(.written(name, by: writer.client), to: outlet)
                } else {
                    send(.changed(name), to: outlet)
                }
            }
        }
    }

    mutating func invalidateAll(at peers: Set<NodeID>) {
        for outlet in outlets where outlet.node.map(peers.contains) == true { send(.allChanged, to: outlet) }
    }

    mutating func invalidateAll() { tellLocalTrackers(.allChanged) }

    private mutating func tellLocalTrackers(_ record: MessageRecord) {
        for share in index[.changes] where !share.member.isPeer { send(record, to: share.member) }
    }

    mutating func adopt(_ new: KeyspaceSetting) {
        guard new.isNewer(than: setting) else { return }
        setting = new
        tellPeers(.setting(new))
    }

    mutating func receive(_ record: MessageRecord, from peer: MessageOutlet) {
        switch record {
        case .message(let kind, let channel, let payload):
            publish(payload, on: channel, kind, isFromPeer: true)
        case .interest(let subscription, let count): set(count, of: peer, for: subscription)
        case .changed, .written, .allChanged: tellLocalTrackers(record)
        case .setting(let new): adopt(new)
        case .restart:
            forgetInterest(of: peer)
            invalidateAll()
            for outlet in outlets where !outlet.isPeer && outlet.interest.keys.contains(where: { $0 != .changes }) {
                send(.restart, to: outlet)
            }
        }
    }
}
