import KVAccess
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// The subscribers and tracking clients of one event loop.
///
/// The hub queues each message once per event loop, however many subscribers the loop has. One task takes all waiting
/// messages, and encodes each once. Consecutive messages on one channel form a *run*, which `FanOut` copies to a
/// subscriber in one piece.
///
/// SENDABLE: used only on its event loop, except for the constants.
final class LoopSubscribers: @unchecked Sendable {
    /// Breaks an initialization cycle: the outlet's callback needs the `LoopSubscribers`, which is created after the
    /// outlet.
    ///
    /// SENDABLE: used only on the subscribers' event loop.
    private final class Waker: @unchecked Sendable {
        weak var subscribers: LoopSubscribers?
    }

    /// The subscribers of a channel, or of one pattern that matches it.
    ///
    /// They all receive the same bytes.
    private struct Audience {
        let pattern: [UInt8]?
        let shares: [SubscriptionIndex<RedisSession>.Share]
    }

    private static let runBytesMax = 16 << 10
    /// How many of the hub's batches a client's command looks through for earlier messages.
    private static let batchesBeforeCommandMax = 4

    let eventLoop: any EventLoop
    let tracked: TrackedKeys
    private let center: MessageCenter
    private let outlet: MessageOutlet
    private var index = SubscriptionIndex<RedisSession>()
    private var run: (channel: Subscription, audience: Audience)?
    private var encoded = Pushes()
    private let fanOut: FanOut
    /// For each batch that is not fully delivered: its last delivery, and its end in the hub's queue.
    private var unsettled = CircularBuffer<(delivery: UInt64, end: UInt64)>()
    private var isDraining = false
    private var isDrainQueued = false

    init(_ eventLoop: any EventLoop, _ center: MessageCenter) {
        let waker = Waker()
        let outlet = center.hub.attach(isPeer: false, scope: center.scope) {
            eventLoop.executeFairly(.pushes) { waker.subscribers?.drain() }
        }
        self.eventLoop = eventLoop
        self.center = center
        self.outlet = outlet
        (tracked, fanOut) = (TrackedKeys(center, outlet), FanOut(center))
        waker.subscribers = self
        center.add(self)
    }

    /// Adds subscriptions that the connection does not have yet.
    func subscribe(_ session: RedisSession, to subscriptions: [Subscription]) throws(ServiceError) {
        eventLoop.assertInEventLoop()
        try center.hub.subscribe(subscriptions, at: outlet)
        fanOut.catchUp(session)
        for subscription in subscriptions { index.set(1, of: session, for: subscription) }
    }

    /// Removes subscriptions that the connection still has.
    func unsubscribe(_ session: RedisSession, from subscriptions: [Subscription]) {
        eventLoop.assertInEventLoop()
        center.hub.unsubscribe(subscriptions, at: outlet)
        // Deliver the queued messages first, because the replies to PUBLISH have already counted this client as a
        // receiver.
        if !session.isClosed { catchUp(session, batchesMax: .max) }
        for subscription in subscriptions { index.set(0, of: session, for: subscription) }
    }

    /// Gives one client the messages and invalidations that are queued for it.
    func catchUp(_ session: RedisSession, batchesMax: Int = batchesBeforeCommandMax) {
        eventLoop.assertInEventLoop()
        guard !exchange(&isDraining, with: true) else { return }
        // The loop is always bounded, because publishers on other threads could keep refilling the queue.
        for _ in 0..<min(batchesMax, center.hub.limits.queueBytesMax / center.hub.limits.batchBytes + 1) {
            guard takeBatch() else { break }
        }
        fanOut.catchUp(session)
        isDraining = false
        if !unsettled.isEmpty { drainLater() }
    }

    /// Delivers the records that the hub has queued, for one slice of the turn.
    private func drain() {
        guard !exchange(&isDraining, with: true) else { return drainLater() }
        defer { isDraining = false }
        var slice = TurnBudget.beginSlice(of: .pushes)
        while true {
            let hasRoom = fanOut.advance(in: &slice)
            while let (delivery, end) = unsettled.first, delivery <= fanOut.lastCompleted {
                unsettled.removeFirst()
                center.hub.settle(outlet, through: end)
            }
            guard hasRoom, slice.hasRoom() else { return drainLater() }
            guard takeBatch() else { return }
        }
    }

    private func drainLater() {
        guard !exchange(&isDrainQueued, with: true) else { return }
        eventLoop.executeFairly(.pushes) { [self] in
            isDrainQueued = false
            drain()
        }
    }

    /// Passes the messages of the hub's next batch to `fanOut`, and sends its invalidations; false if there is none.
    private func takeBatch() -> Bool {
        guard let batch = center.hub.take(from: outlet) else { return false }
        // Decoding cannot fail, because the hub encoded these bytes.
        try? batch.bytes.withUnsafeBytes { try MessageRecord.read($0, handle) }
        endRun()
        tracked.sendInvalidations()
        unsettled.append((fanOut.lastAdded, batch.end))
        return true
    }

    private func handle(_ record: MessageRecord) {
        switch record {
        case .message(let kind, let channel, let payload): deliver(payload, on: channel, kind)
        case .changed(let key): tracked.keyChanged(key, by: nil)
        case .written(let key, let client): tracked.keyChanged(key, by: client)
        case .allChanged: tracked.allChanged()
        case .restart: dismissSubscribers()
        case .interest, .setting: break
        }
    }

    /// Disconnects all subscribers, which is the only way to tell them that they have missed messages.
    private func dismissSubscribers() {
        endRun()
        for subscription in index.subscriptions {
            for share in index[subscription] where !share.member.isClosing {
                center.cutOffClients.add()
                share.member.abandon()
            }
        }
    }

    private func deliver(
        _ payload: UnsafeRawBufferPointer,
        on name: UnsafeRawBufferPointer,
        _ kind: Subscription.Kind
    ) {
        if encoded.byteCount < Self.runBytesMax, run?.channel.equals(kind, name) == true {
            let pattern = run?.audience.pattern
            return encoded.append { $0.writeMessage(payload, on: name, kind, matching: pattern) }
        }
        endRun()
        let channel = Subscription(kind, Array(name))
        var audiences: [Audience] = []
        index.visit(channel) { audiences.append(Audience(pattern: $0, shares: $1)) }
        for audience in audiences {
            encoded.append { $0.writeMessage(payload, on: name, kind, matching: audience.pattern) }
            // Batch consecutive messages only under two conditions. First, exactly one channel or pattern must match,
            // or batching could reorder a client's messages. Second, permissions must not depend on the payload,
            // because they are checked once per batch.
            if audiences.count == 1, KeyspaceChannel.subject(of: name, message: nil) != nil {
                run = (channel, audience)
            } else {
                send(to: audience, on: channel, about: KeyspaceChannel.subject(of: name, message: payload) ?? name)
            }
        }
    }

    private func endRun() {
        guard let (channel, audience) = exchange(&run, with: nil) else { return }
        channel.name.withUnsafeBytes {
            send(to: audience, on: channel, about: KeyspaceChannel.subject(of: $0, message: nil) ?? $0)
        }
    }

    /// Queues the encoded messages for an audience; `subject` is a key or the channel.
    private func send(to audience: Audience, on channel: Subscription, about subject: UnsafeRawBufferPointer) {
        let delivery = FanOut.Delivery(
            pushes: exchange(&encoded, with: Pushes()),
            subscription: audience.pattern.map { Subscription(.pattern, $0) } ?? channel,
            channel: channel.name,
            subject: subject.elementsEqual(channel.name) ? channel.name : Array(subject),
            members: audience.shares[...]
        )
        fanOut.add(delivery)
    }
}

extension ByteBuffer {
    /// Writes a message as an array.
    fileprivate mutating func writeMessage(
        _ payload: UnsafeRawBufferPointer,
        on channel: UnsafeRawBufferPointer,
        _ kind: Subscription.Kind,
        matching pattern: [UInt8]?
    ) {
        if let pattern {
            writeStaticString("*4\r\n$8\r\npmessage\r\n")
            pattern.withUnsafeBytes { writeBulk($0) }
        } else {
            writeStaticString(kind == .channel ? "*3\r\n$7\r\nmessage\r\n" : "*3\r\n$8\r\nsmessage\r\n")
        }
        writeBulk(channel)
        writeBulk(payload)
    }
}
