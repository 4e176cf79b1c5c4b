import KVService
import NIOCore

/// Holds back a client's output until the other nodes have the messages that it has published.
///
/// On Redis, the subscribers have a message once PUBLISH is answered. Later commands still run, so a pipeline waits for
/// one round trip, and not for one after each message.
struct DeliveryHold {
    /// Whether the session has published since the current wait began.
    private var hasPublished = false
    /// The output that the current wait covers; nil if there is no wait.
    private var awaitedBytes: Int?
    /// The output whose messages have been delivered.
    private var freeBytes = 0

    /// False if all output may be sent.
    private(set) var isActive = false

    mutating func noteMessage() { (hasPublished, isActive) = (true, true) }

    /// Returns how much of the output may be sent now; the caller must send that much.
    ///
    /// `wait` returns true if it has begun a wait, whose end the caller must report with `noteDelivery`.
    mutating func takeSendable(of outputBytes: Int, wait: () -> Bool) -> Int {
        if awaitedBytes == nil, exchange(&hasPublished, with: false), wait() { awaitedBytes = outputBytes }
        guard let awaited = awaitedBytes else {
            self = DeliveryHold()
            return outputBytes
        }
        awaitedBytes = awaited - freeBytes
        return exchange(&freeBytes, with: 0)
    }

    /// Frees the output so far, although its messages may not have been delivered.
    mutating func lift(outputBytes: Int) {
        (hasPublished, freeBytes) = (false, outputBytes)
        if awaitedBytes != nil { awaitedBytes = outputBytes }
    }

    mutating func noteDelivery() { freeBytes = awaitedBytes.take() ?? 0 }
}

extension RedisSession {
    /// Runs `next` on the event loop once the other nodes have the messages so far; returns false if they have them now.
    ///
    /// A node that does not confirm them within half of `request.timeout` loses its queue, and so its subscribers.
    func awaitDelivery(then next: @escaping @Sendable () -> Void) -> Bool {
        let (hub, timer) = (shared.messages.hub, NIOLoopBoundBox<Scheduled<Void>?>(nil, eventLoop: eventLoop))
        let delivery = hub.awaitDelivery { [self] in
            eventLoop.execute { [self] in
                timer.value?.cancel()
                if !isClosed { next() }
            }
        }
        guard let delivery else { return false }
        timer.value = eventLoop.scheduleTask(in: TimeAmount(shared.settings.requestTimeout / 2)) {
            hub.giveUp(delivery)
        }
        return true
    }
}
