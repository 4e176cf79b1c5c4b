import KVAccess
import KVRequests
import KVService
import NIOCore
import Synchronization

extension RESPShared {
    /// Rechecks subscribers, tracking clients, monitors and blocked clients when users change or the node is cut off.
    func superviseListeners() {
        let review: @Sendable () -> Void = { [sessionSource] in
            for sessions in Dictionary(grouping: sessionSource(), by: { ObjectIdentifier($0.loop) }).values {
                sessions[0].loop.eventLoop.execute {
                    for session in sessions {
                        session.subscriber.reviewListener()
                        session.authorization.reviewBlockedCommand()
                    }
                }
            }
        }
        messages.hub.cutOffObservers.add(review)
        authenticator?.control.observers.add(review)
    }
}

/// A client's subscriptions to channels, patterns and shard channels.
struct Subscriber: CommandHandlers {
    struct State {
        fileprivate var listening: Listening?
        fileprivate var lastDelivery: UInt64 = 0
    }

    let session: RedisSession
    private var state: State {
        get { session.subscriberState }
        nonmutating _modify { yield &session.subscriberState }
    }

    private static let commandsOfSubscribers: Set = [
        "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping", "quit", "reset",
    ]

    /// Whether the client has ever subscribed, tracked keys or had a push held back.
    ///
    /// While this is false, its commands skip the checks for subscriptions and tracking.
    var isListening: Bool { state.listening != nil }

    /// Prepares the connection to receive push messages, which makes `isListening` true.
    func expectPushes() { _ = startListening() }

    /// Records what the user may read, so that revoked permissions can be detected later.
    func notePermissions() {
        state.listening?.readablePrefixes = service.readablePrefixes
        state.listening?.permit = service.permit
    }

    private func startListening() -> Listening {
        if let listening = state.listening { return listening }
        let made = Listening()
        state.listening = made
        notePermissions()
        return made
    }

    /// The number of the last of `FanOut`'s deliveries that the client has had.
    var lastDelivery: UInt64 {
        get { session.subscriberState.lastDelivery }
        nonmutating set { session.subscriberState.lastDelivery = newValue }
    }

    func has(_ subscription: Subscription) -> Bool { state.listening?.subscriptions.all.contains(subscription) == true }

    var isSubscriber: Bool { state.listening?.subscriptions.isEmpty == false }

    /// Whether the client is a RESP2 subscriber, which may send only a few commands.
    var isInSubscriberMode: Bool { !isRESP3 && isSubscriber }

    /// Delivers pending pushes before a command, and enforces the restrictions on RESP2 subscribers.
    ///
    /// - Returns: whether the command was refused.
    func refuses(_ index: Int) -> Bool {
        guard let listening = state.listening else { return false }
        listening.planned = nil
        // Deliver pending pushes first, so that this command's reply cannot overtake a push about an earlier change.
        loop.subscribers?.catchUp(session)
        guard isInSubscriberMode, case let name = shared.table.commands[index].name,
            !Self.commandsOfSubscribers.contains(name)
        else { return false }
        session.dispatcher.attribute(to: index)
        session.destination.replyError(
            "ERR Can't execute '\(name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
        )
        return true
    }

    /// Replies once all queued messages and subscription changes have reached the other nodes.
    ///
    /// Inside a transaction, it replies immediately.
    func replyWhenSettled(_ write: @escaping @Sendable (inout ByteBuffer, Bool) -> Void) {
        session.destination.replyAfterWaiting(write) {
            let sequence = expectCustom()
            shared.messages.hub.whenSettled { loop.eventLoop.execute { finish(sequence, .ok, write) } }
        }
    }

    /// Ends all subscriptions and tracking, for RESET and when the connection closes.
    func stopListening() {
        guard let listening = state.listening else { return }
        unsubscribe(from: Array(listening.subscriptions.all))
        session.tracking.stopTracking()
    }

    /// Updates the connection's line in CLIENT LIST.
    func noteListening() {
        guard let listening = state.listening else { return }
        let summary = ListeningSummary(
            channels: listening.subscriptions.count(of: .channel),
            patterns: listening.subscriptions.count(of: .pattern),
            shardChannels: listening.subscriptions.count(of: .shardChannel),
            trackingFlags: session.tracking.tracker?.letters ?? "",
            redirect: session.tracking.tracker?.redirect ?? -1
        )
        let before = info.names.withLock { exchange(&$0.listening, with: summary) }
        guard before.isSubscriber != summary.isSubscriber else { return }
        shared.messages.subscriberCount.add(summary.isSubscriber ? 1 : -1, ordering: .relaxed)
    }

    /// Parses and authorizes the names to subscribe to.
    func subscriptions(toAdd kind: Subscription.Kind, _ arguments: Arguments) throws(RESPError) -> [Subscription] {
        do { try shared.messages.hub.limits.check(count: arguments.count - 1, of: kind) } catch {
            throw RESPError(error)
        }
        return try (1..<arguments.count).map { (index) throws(RESPError) in
            try allowedSubscription(kind, arguments[index])
        }
    }

    /// Subscribes the client, and replies once the other nodes have learned of the subscriptions.
    func subscribe(_ kind: Subscription.Kind, _ arguments: Arguments) throws(RESPError) {
        let asked = try subscriptions(toAdd: kind, arguments)
        let confirmations = Confirmations(asked, kind, isOn: true, startListening().subscriptions)
        do { try subscribe(to: asked) } catch { throw RESPError(error) }
        replyWhenSettled(confirmations.write)
    }

    /// The subscriptions listed in the arguments or, if none are listed, all of the client's subscriptions of this
    /// kind.
    func subscriptions(toEnd kind: Subscription.Kind, _ arguments: Arguments) -> [Subscription] {
        let listening = startListening()
        var asked = (1..<max(1, arguments.count)).map { Subscription(kind, Array(arguments[$0])) }
        if asked.isEmpty {
            asked = (listening.planned ?? listening.subscriptions).all.filter { $0.kind == kind }
                .ordered { $0.name.lexicographicallyPrecedes($1.name) }
        }
        return asked
    }

    /// Unsubscribes the client, and replies once the other nodes have learned of the change.
    func unsubscribe(_ kind: Subscription.Kind, _ arguments: Arguments) {
        let asked = subscriptions(toEnd: kind, arguments)
        let confirmations = Confirmations(asked, kind, isOn: false, startListening().subscriptions)
        unsubscribe(from: asked)
        replyWhenSettled(confirmations.write)
    }

    /// Replies to a subscribe or unsubscribe command inside a transaction.
    ///
    /// The subscriptions change only if the transaction commits.
    func plan(_ asked: [Subscription], _ kind: Subscription.Kind, isOn: Bool) {
        let listening = startListening()
        var planned = exchange(&listening.planned, with: nil) ?? listening.subscriptions
        reply(.ok, Confirmations(asked, kind, isOn: isOn, planned).write)
        for subscription in asked { planned.set(subscription, isOn: isOn) }
        listening.planned = planned
        afterCommit {
            session.onLoop {
                guard !session.isClosed else { return }
                guard isOn else { return unsubscribe(from: asked) }
                // The client has already been told that it is subscribed, so the only way to report a failure is to
                // close the connection.
                do { try subscribe(to: asked) } catch { session.abandon() }
            }
        }
    }

    private func subscribe(to asked: [Subscription]) throws(ServiceError) {
        // Close the connection too, because many client libraries ignore errors while resubscribing.
        if closeIfCutOff() { throw .cutOff }
        let listening = startListening()
        let added = Array(Set(asked).filter { !listening.subscriptions.all.contains($0) })
        try subscribers.subscribe(session, to: added)
        for subscription in added { listening.subscriptions.set(subscription, isOn: true) }
        noteListening()
    }

    func unsubscribe(from asked: [Subscription]) {
        let listening = startListening()
        let removed = Array(Set(asked).filter(listening.subscriptions.all.contains))
        guard !removed.isEmpty else { return }
        subscribers.unsubscribe(session, from: removed)
        for subscription in removed { listening.subscriptions.set(subscription, isOn: false) }
        noteListening()
    }

    /// Checks the length of a channel name or pattern, and that the user may read at least some of the matching
    /// messages.
    private func allowedSubscription(
        _ kind: Subscription.Kind,
        _ name: UnsafeRawBufferPointer
    ) throws(RESPError) -> Subscription {
        guard kind == .pattern else {
            try checkLength(ofChannel: name)
            guard shared.messages.isPublic || maySee(channel: name) else { throw .channelDenied }
            return Subscription(kind, Array(name))
        }
        let pattern = try GlobPattern(argument: Array(name))
        guard
            shared.messages.isPublic
                || service.permit?.allows(channel: name, isPattern: true)
                    ?? (pattern.mayMatch(prefix: KeyspaceChannel.stem)
                        || service.readablePrefixes.contains(where: pattern.mayMatch))
        else { throw .channelDenied }
        return Subscription(kind, Array(name))
    }

    /// Whether the user may subscribe to a channel.
    ///
    /// A user with grants may subscribe to any channel that publishes key names, because its permissions are checked
    /// for each message on delivery.
    func maySee(channel: UnsafeRawBufferPointer) -> Bool {
        if let permit = service.permit { return permit.allows(channel: channel) }
        return channel.elementsEqual(Invalidation.channel.utf8)
            || KeyspaceChannel.subject(of: channel, message: nil).map(service.mayRead) ?? true
    }

    /// Throws if a channel name is too long.
    ///
    /// The limit allows for the longest key plus a keyspace notification prefix.
    func checkLength(ofChannel name: UnsafeRawBufferPointer) throws(RESPError) {
        let limit = shared.limits.keyBytesMax + "__keyspace@15__:".utf8.count
        guard name.count <= limit else {
            throw .line("ERR the channel's name has \(name.count) bytes, but the limit is \(limit); use a shorter name")
        }
    }

    // MARK: Disconnecting

    // Subscribers, tracking clients and monitors cannot detect a lost message. They are therefore disconnected whenever
    // they would miss one: when their node is cut off, or when their user loses a permission.

    var expectsPushes: Bool { isSubscriber || session.tracking.tracker != nil }

    /// Returns true if the node is cut off from the cluster.
    ///
    /// In that case, the connection is closed once its pending replies are sent.
    @discardableResult
    func closeIfCutOff() -> Bool {
        guard shared.messages.hub.isCutOff else { return false }
        guard !session.isClosing else { return true }
        shared.messages.cutOffClients.add()
        session.closeAfterError()
        return true
    }

    fileprivate func reviewListener() {
        guard !session.isClosing else { return }
        // Monitors stay connected when the node is cut off from the cluster. They see only this node's commands, so
        // they miss nothing.
        if hasLostPermission || (session.monitoring.isMonitor && !session.monitoring.mayMonitor) {
            shared.messages.revokedClients.add()
            session.abandon()
        } else if expectsPushes, shared.messages.hub.isCutOff {
            shared.messages.cutOffClients.add()
            session.abandon()
        }
        notePermissions()
    }

    private var hasLostPermission: Bool {
        guard let listening = state.listening, expectsPushes else { return false }
        if service.isLocked { return true }
        if shared.messages.isPublic { return false }
        if let permit = service.permit {
            let readsAsMuch = listening.permit.map(permit.reads(allOf:)) ?? permit.readsAll
            return (session.tracking.tracker != nil && !readsAsMuch)
                || listening.subscriptions.all.contains {
                    !permit.allows(channel: $0.name, isPattern: $0.kind == .pattern)
                }
        }
        let readable = service.readablePrefixes
        let lost = listening.readablePrefixes.filter { prefix in !readable.contains { prefix.starts(with: $0) } }
        guard !lost.isEmpty else { return false }
        return session.tracking.tracker != nil
            || listening.subscriptions.all.contains { subscription in
                guard subscription.kind == .pattern else { return !subscription.name.withUnsafeBytes(maySee) }
                guard let pattern = try? GlobPattern(argument: subscription.name) else { return true }
                return pattern.mayMatch(prefix: KeyspaceChannel.stem) || lost.contains(where: pattern.mayMatch)
            }
    }

    /// The subscribers of this session's event loop; a detached session must not use them.
    var subscribers: LoopSubscribers {
        if let subscribers = loop.subscribers { return subscribers }
        let subscribers = LoopSubscribers(loop.eventLoop, shared.messages)
        loop.subscribers = subscribers
        return subscribers
    }
}
