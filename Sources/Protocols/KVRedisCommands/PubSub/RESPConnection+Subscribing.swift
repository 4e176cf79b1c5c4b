import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore

// SUBSCRIBE, UNSUBSCRIBE and their variants for patterns and shard channels.

extension RESPConnection {
    /// Subscribes to the names in the arguments; the reply waits until the other nodes know.
    func subscribe(_ kind: Subscription.Kind, _ arguments: Arguments) throws(RESPError) {
        do { try shared.messages.hub.limits.check(count: arguments.count - 1, of: kind) } catch {
            throw .line(error.respLine)
        }
        let asked = try (1..<arguments.count).map { (index) throws(RESPError) in
            try allowedSubscription(kind, arguments[index])
        }
        if capture != nil { return plan(asked, kind, isOn: true) }
        let confirmations = Confirmations(asked, kind, isOn: true, startListening().subscriptions)
        do { try subscribe(to: asked) } catch { throw .line(error.respLine) }
        replyWhenSettled(holdingCommands: false, confirmations.write)
    }

    /// Ends the subscriptions in the arguments, or all of this kind.
    func unsubscribe(_ kind: Subscription.Kind, _ arguments: Arguments) {
        let listening = startListening()
        var asked = (1..<max(1, arguments.count)).map { Subscription(kind, Array(arguments[$0])) }
        if asked.isEmpty {
            asked = (listening.planned ?? listening.subscriptions).all.filter { $0.kind == kind }
                .ordered { $0.name.lexicographicallyPrecedes($1.name) }
        }
        if capture != nil { return plan(asked, kind, isOn: false) }
        let confirmations = Confirmations(asked, kind, isOn: false, listening.subscriptions)
        unsubscribe(from: asked)
        replyWhenSettled(holdingCommands: false, confirmations.write)
    }

    /// Answers inside a transaction, and changes the subscriptions only if it takes effect.
    private func plan(_ asked: [Subscription], _ kind: Subscription.Kind, isOn: Bool) {
        let listening = startListening()
        var planned = exchange(&listening.planned, with: nil) ?? listening.subscriptions
        reply(.ok, Confirmations(asked, kind, isOn: isOn, planned).write)
        for subscription in asked { planned.set(subscription, isOn: isOn) }
        listening.planned = planned
        afterCommit { [self] in
            onLoop { [self] in
                guard !isClosed else { return }
                guard isOn else { return unsubscribe(from: asked) }
                // The confirmation cannot be taken back.
                do { try subscribe(to: asked) } catch { abandonListener() }
            }
        }
    }

    func onLoop(_ job: @escaping @Sendable () -> Void) {
        if loop.eventLoop.inEventLoop { job() } else { loop.eventLoop.execute(job) }
    }

    private func subscribe(to asked: [Subscription]) throws(ServiceError) {
        // Many libraries ignore an error while they subscribe again, but all notice a closed connection.
        if closeIfCutOff() { throw .cutOff }
        let listening = startListening()
        let added = Array(Set(asked).filter { !listening.subscriptions.all.contains($0) })
        try station.subscribe(self, to: added)
        for subscription in added { listening.subscriptions.set(subscription, isOn: true) }
        noteListening()
    }

    func unsubscribe(from asked: [Subscription]) {
        let listening = startListening()
        let removed = Array(Set(asked).filter(listening.subscriptions.all.contains))
        guard !removed.isEmpty else { return }
        for subscription in removed { listening.subscriptions.set(subscription, isOn: false) }
        station.unsubscribe(self, from: removed)
        noteListening()
    }

    /// Checks a name's length, and that the user may read at least some of its messages.
    private func allowedSubscription(
        _ kind: Subscription.Kind,
        _ name: UnsafeRawBufferPointer
    ) throws(RESPError) -> Subscription {
        guard kind == .pattern else {
            try checkLength(ofChannel: name)
            guard maySee(channel: name) else { throw .channelDenied }
            return Subscription(kind, Array(name))
        }
        let pattern = try GlobPattern(argument: Array(name))
        guard
            service.isAdministrator || pattern.mayMatch(prefix: KeyspaceChannel.stem)
                || service.principal?.readablePrefixes.contains(where: pattern.mayMatch) == true
        else { throw .channelDenied }
        return Subscription(kind, Array(name))
    }

    /// Whether the user may subscribe to a channel; on the channels that carry key names, each message is checked instead.
    func maySee(channel: UnsafeRawBufferPointer) -> Bool {
        channel.elementsEqual(Invalidation.channel.utf8)
            || KeyspaceChannel.subject(of: channel, message: nil).map(service.mayRead) ?? true
    }

    /// Channels may be as long as those of the notifications about the longest key.
    func checkLength(ofChannel name: UnsafeRawBufferPointer) throws(RESPError) {
        let limit = shared.limits.keyBytesMax + "__keyspace@15__:".utf8.count
        guard name.count <= limit else {
            throw .line("ERR the channel's name has \(name.count) bytes, but the limit is \(limit); use a shorter name")
        }
    }
}

extension RESPError {
    static let channelDenied = RESPError.line(
        "NOPERM this user lacks permission for the channel; channels follow the user's grants on key prefixes"
    )
}

/// The replies to one command that subscribes or unsubscribes: one for each name.
private struct Confirmations: Sendable {
    private let word: String
    private var rows: [(name: [UInt8]?, count: Int)] = []

    /// `before` holds the subscriptions without this command's changes.
    init(_ asked: [Subscription], _ kind: Subscription.Kind, isOn: Bool, _ before: Subscriptions) {
        word = (kind == .pattern ? "p" : kind == .shardChannel ? "s" : "") + (isOn ? "subscribe" : "unsubscribe")
        var count = before.confirmedCount(for: kind)
        var seen: Set<Subscription> = []
        for subscription in asked {
            if before.all.contains(subscription) != isOn, seen.insert(subscription).inserted { count += isOn ? 1 : -1 }
            rows.append((subscription.name, count))
        }
        if asked.isEmpty { rows = [(nil, count)] }
    }

    @Sendable func write(to output: inout ByteBuffer, isRESP3: Bool) {
        for (name, count) in rows {
            output.writePushHead(3, isRESP3: isRESP3)
            output.writeBulk(word)
            if let name { name.withUnsafeBytes { output.writeBulk($0) } } else { output.writeNull(isRESP3: isRESP3) }
            output.writeNumber(Int64(count))
        }
    }
}
