import KVAccess
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// The subscribers and tracking clients of one event loop.
///
/// The hub queues each message once per event loop, however many subscribers the loop has. One task takes all waiting
/// messages, and encodes each once. Consecutive messages on one channel form a *run*, which is copied to a subscriber
/// in one piece.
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
    /// The maximum number of message batches that `drain` delivers before it lets the event loop serve its sockets.
    private static let batchesPerDrainMax = 4

    let eventLoop: any EventLoop
    let tracked: TrackedKeys
    private let center: MessageCenter
    private let outlet: MessageOutlet
    private var index = SubscriptionIndex<RedisSession>()
    private var run: (channel: Subscription, audience: Audience)?
    private var encoded = Pushes()
    private var isDraining = false

    init(_ eventLoop: any EventLoop, _ center: MessageCenter) {
        let waker = Waker()
        let outlet = center.hub.attach(isPeer: false) { eventLoop.executeFairly { waker.subscribers?.drain() } }
        self.eventLoop = eventLoop
        self.center = center
        self.outlet = outlet
        tracked = TrackedKeys(center, outlet)
        waker.subscribers = self
        center.add(self)
    }

    /// Adds subscriptions that the connection does not have yet.
    func subscribe(_ session: RedisSession, to subscriptions: [Subscription]) throws(ServiceError) {
        try center.hub.subscribe(subscriptions, at: outlet)
        for subscription in subscriptions { index.set(1, of: session, for: subscription) }
    }

    /// Removes subscriptions that the connection has.
    func unsubscribe(_ session: RedisSession, from subscriptions: [Subscription]) {
        center.hub.unsubscribe(subscriptions, at: outlet)
        // Deliver the queued messages first, because the replies to PUBLISH have already counted this client as a
        // receiver.
        if !session.isClosed { drain(batchesMax: .max) }
        for subscription in subscriptions { index.set(0, of: session, for: subscription) }
    }

    /// Delivers the records that the hub has queued.
    func drain(batchesMax: Int = batchesPerDrainMax) {
        guard !isDraining else { return }
        isDraining = true
        defer { isDraining = false }
        // The loop is always bounded, because publishers on other threads could keep refilling the queue.
        for _ in 0..<min(batchesMax, center.hub.limits.queueBytesMax / center.hub.limits.batchBytes + 1) {
            guard let batch = center.hub.take(from: outlet) else { return }
            // Decoding cannot fail, because the hub encoded these bytes.
            try? batch.bytes.withUnsafeBytes { try MessageRecord.read($0, handle) }
            endRun()
            tracked.sendInvalidations()
            center.hub.settle(outlet, through: batch.end)
        }
        eventLoop.executeFairly { self.drain() }
    }

    private func handle(_ record: MessageRecord) {
        switch record {
        case .message(let kind, let channel, let payload): deliver(payload, on: channel, kind)
        case .changed(let key): tracked.keyChanged(key)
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
                send(to: audience, on: name, about: KeyspaceChannel.subject(of: name, message: payload) ?? name)
            }
        }
    }

    private func endRun() {
        guard let (channel, audience) = exchange(&run, with: nil) else { return }
        channel.name.withUnsafeBytes {
            send(to: audience, on: $0, about: KeyspaceChannel.subject(of: $0, message: nil) ?? $0)
        }
    }

    /// Sends the encoded messages to each subscriber that may receive them; `subject` is a key or the channel.
    private func send(to audience: Audience, on channel: UnsafeRawBufferPointer, about subject: UnsafeRawBufferPointer)
    {
        var count = 0
        for share in audience.shares
        where center.isPublic || share.member.service.mayReceive(on: channel, about: subject) {
            share.member.pushes.push(encoded)
            count += encoded.count
        }
        center.delivered.add(UInt64(count))
        encoded.removeAll()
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
