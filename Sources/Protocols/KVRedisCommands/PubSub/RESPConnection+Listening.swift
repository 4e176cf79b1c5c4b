import KVAccess
import KVRequests
import NIOCore
import Synchronization

// The points at which dispatch, the end of a turn and the end of a connection involve subscriptions and tracking.

extension RESPConnection {
    private static let commandsOfSubscribers: Set = [
        "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping", "quit", "reset",
    ]

    func startListening() -> Listening {
        if let listening { return listening }
        let made = Listening()
        made.readablePrefixes = service.readablePrefixes
        listening = made
        return made
    }

    var isSubscriber: Bool { listening?.subscriptions.isEmpty == false }

    /// Whether replies and messages look alike, so that only a few commands are allowed.
    var isInSubscriberMode: Bool { !isRESP3 && isSubscriber }

    /// Prepares a command of a listening connection.
    /// - Returns: nil if the command may go on, false if it must wait, and true if it was refused.
    func intercept(_ index: Int, _ listening: Listening) -> Bool? {
        if listening.holdsCommands { return false }
        listening.planned = nil
        // A client that knows of a change must not get a later reply before the push about it.
        loop.station?.drain()
        guard isInSubscriberMode, case let name = shared.table.commands[index].name,
            !Self.commandsOfSubscribers.contains(name)
        else { return nil }
        current.command = CommandTable.Index(index)
        replyError(
            "ERR Can't execute '\(name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
        )
        return true
    }

    /// Replies once the other nodes know of the changes so far; inside a transaction, it replies immediately.
    func replyWhenSettled(holdingCommands: Bool, _ write: @escaping @Sendable (inout ByteBuffer, Bool) -> Void) {
        guard capture == nil else { return reply(.ok, write) }
        if holdingCommands { startListening().holdsCommands = true }
        let sequence = expectCustom()
        shared.messages.hub.whenSettled { [self] in
            loop.eventLoop.execute { [self] in
                if holdingCommands { listening?.holdsCommands = false }
                finish(sequence, .ok, write)
            }
        }
    }

    /// Whether the user may read a channel or a key.
    func mayHear(_ name: UnsafeRawBufferPointer) -> Bool { service.mayRead(name) }

    /// Closes a connection that would otherwise miss pushes without noticing.
    func abandonListener() {
        guard !hasOverflowed else { return }
        hasOverflowed = true
        isClosing = true
        // Deferred, because one of its commands may be running.
        loop.eventLoop.execute { self.closeNow() }
    }

    /// Sends the pushes that have waited for replies.
    func continuePushes() {
        redirectInvalidations()
        releasePushes()
    }

    /// Ends all subscriptions and tracking, for RESET and when the connection closes.
    func stopListening() {
        guard let listening else { return }
        unsubscribe(from: Array(listening.subscriptions.all))
        stopTracking()
    }

    /// Updates the connection's line in CLIENT LIST.
    func noteListening() {
        guard let listening else { return }
        let summary = ListeningSummary(
            channels: listening.subscriptions.count(of: .channel),
            patterns: listening.subscriptions.count(of: .pattern),
            shardChannels: listening.subscriptions.count(of: .shardChannel),
            trackingFlags: listening.tracker?.letters ?? "",
            redirect: listening.tracker?.redirect ?? -1
        )
        let before = info.names.withLock { exchange(&$0.listening, with: summary) }
        guard before.isSubscriber != summary.isSubscriber else { return }
        shared.messages.subscriberCount.add(summary.isSubscriber ? 1 : -1, ordering: .relaxed)
    }
}
