import KVAccess
import KVBase
import KVRequests
import Synchronization

/// CLIENT TRACKING for one client: remembers the keys that it reads, and sends their invalidations.
struct Tracking: CommandHandlers {
    struct State {
        fileprivate var tracker: Tracker?
    }

    let session: RedisSession
    private var state: State {
        get { session.trackingState }
        nonmutating _modify { yield &session.trackingState }
    }

    /// The client's tracking state; nil while tracking is off.
    var tracker: Tracker? { state.tracker }
    private var trackedKeys: TrackedKeys { session.subscriber.subscribers.tracked }

    /// Runs a subcommand of CLIENT that is about tracking.
    /// - Returns: false if it is another subcommand.
    func runTrackingSubcommand(_ arguments: Arguments) throws(RESPError) -> Bool {
        if arguments.matches(1, "TRACKING") {
            try setTracking(arguments)
        } else if arguments.matches(1, "CACHING") {
            try setCaching(arguments)
        } else if arguments.matches(1, "GETREDIR") {
            reply { [redirect = state.tracker?.redirect ?? -1] output, _ in output.writeNumber(redirect) }
        } else if arguments.matches(1, "TRACKINGINFO") {
            describeTracking()
        } else {
            return false
        }
        return true
    }

    private func setTracking(_ arguments: Arguments) throws(RESPError) {
        let options = try TrackingOptions(arguments, keyBytesMax: shared.limits.keyBytesMax)
        let isOn = arguments.matches(2, "ON")
        if let id = options.redirect {
            // Only administrators may redirect to a connection of another user.
            let search = ClientOrder.find(ClientChoice(ids: [id], user: service.isAdministrator ? nil : service.name))
            if shared.directory.carryOut(search, on: loop.eventLoop).answer.count == 0 {
                guard isOn, shared.directory.mayHaveOtherNodes else { throw Self.noTarget }
                return try startTracking(options, after: search)
            }
        }
        guard isOn else {
            guard arguments.matches(2, "OFF") else { throw .syntax }
            stopTracking()
            return replyOK()
        }
        try startTracking(options)
        session.subscriber.replyWhenSettled { output, _ in output.writeSimple("OK") }
    }

    private static let noTarget = RESPError.own("ERR The client ID you want redirect to does not exist")

    /// Starts tracking if another node has the target of REDIRECT.
    private func startTracking(_ options: TrackingOptions, after search: ClientOrder) throws(RESPError) {
        try ClientCommands(session: session).requireOwnReply()
        let sequence = expectCustom()
        shared.directory.sendToOthers(search) { result in
            loop.eventLoop.execute {
                guard !session.isClosed, let answer = session.replies.value(of: result, orFail: sequence) else {
                    return
                }
                do throws(RESPError) {
                    guard let node = answer.node else { throw Self.noTarget }
                    var options = options
                    options.redirectNode = node
                    try startTracking(options)
                } catch {
                    return session.replies.answer(sequence, .failed) { [text = error.text] in $0.writeError(text) }
                }
                shared.messages.hub.whenSettled { session.replies.answer(sequence) { $0.writeSimple("OK") } }
            }
        }
    }

    private func startTracking(_ asked: TrackingOptions) throws(RESPError) {
        if session.subscriber.closeIfCutOff() { throw RESPError(ServiceError.cutOff) }
        session.subscriber.expectPushes()
        var options = asked
        let before = state.tracker?.options
        try options.follow(before)
        let tracker = state.tracker ?? Tracker(session, options)
        if state.tracker == nil {
            // Process pending events first, so that the client gets no invalidations for earlier changes.
            session.subscriber.subscribers.catchUp(session)
            do { try trackedKeys.add(tracker) } catch { throw RESPError(error) }
        }
        (tracker.options, tracker.isRedirectBroken, state.tracker) = (options, false, tracker)
        // Some libraries turn on OPTIN for every connection, and their writes need not wait until they cache a key.
        if !options.isOptIn || options.skipsOwnWrites || tracker.writers != nil { nameWrites(of: tracker) }
        shared.messages.tracking.change { $0.prefixes += options.prefixes.count - (before?.prefixes.count ?? 0) }
        session.subscriber.noteListening()
        session.followReadMode()
    }

    /// Makes the leaders name this client in its changes for NOLOOP, or else report them before they answer.
    private func nameWrites(of tracker: Tracker) {
        let node = shared.settings.node
        let writers =
            tracker.options.skipsOwnWrites
            ? Writers(sole: Writer(node: node, client: info.id)) : Writers(waitingNodes: [node])
        tracker.writers = writers
        session.sharedWriters.withLock { $0 = writers }
    }

    func stopTracking() {
        guard let tracker = state.tracker else { return }
        state.tracker = nil
        trackedKeys.remove(tracker)
        session.sharedWriters.withLock { $0 = nil }
        session.followReadMode()
        shared.messages.tracking.change { $0.prefixes -= tracker.options.prefixes.count }
        session.subscriber.noteListening()
    }

    private func setCaching(_ arguments: Arguments) throws(RESPError) {
        guard let tracker = state.tracker else {
            throw .own(
                "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
            )
        }
        let isYes = arguments.matches(2, "YES")
        guard isYes || arguments.matches(2, "NO") else { throw .syntax }
        guard isYes ? tracker.options.isOptIn : tracker.options.isOptOut else {
            let (answer, mode) = isYes ? ("YES", "OPTIN") : ("NO", "OPTOUT")
            throw .own("ERR CLIENT CACHING \(answer) is only valid when tracking is enabled in \(mode) mode.")
        }
        tracker.hasException = true
        replyOK()
    }

    private func describeTracking() {
        let tracker = state.tracker
        reply { output, isRESP3 in
            let words = tracker?.words ?? ["off"]
            output.writeMapHead(3, isRESP3: isRESP3)
            output.writeBulk("flags")
            output.writeSetHead(words.count, isRESP3: isRESP3)
            for word in words { output.writeBulk(word) }
            output.writeBulk("redirect")
            output.writeNumber(tracker?.redirect ?? -1)
            output.writeBulk("prefixes")
            output.writeBulks(tracker?.options.prefixes ?? [])
        }
    }

    /// Starts tracking the keys that a command is about to read.
    ///
    /// For EXEC, this covers all queued commands.
    func trackReads(_ index: Int, _ arguments: Arguments) {
        guard let tracker = state.tracker else { return }
        tracker.scriptMark = nil
        let remembers = tracker.remembersReads
        let flags = shared.table.entries[index].flags
        let isExec = flags.isSuperset(of: [.transaction, .write])
        // As in Redis, CLIENT CACHING lasts through a transaction and through other subcommands of CLIENT.
        if !flags.contains(.transaction) || isExec, shared.table.commands[index].name != "client" {
            tracker.hasException = false
        }
        guard remembers else { return }
        if tracker.writers == nil { nameWrites(of: tracker) }
        guard isExec else { return remember(index, arguments, for: tracker) }
        for queued in session.transaction.queue?.commands ?? [] {
            queued.withArguments { remember(queued.index, $0, for: tracker) }
        }
    }

    private func remember(_ index: Int, _ arguments: Arguments, for tracker: Tracker) {
        guard !shared.table.entries[index].flags.contains(.script) else {
            (tracker.scriptMark, tracker.mayHaveCached) = (trackedKeys.recent.mark(), true)
            return
        }
        for key in keysRead(by: index, arguments) where key.withUnsafeBytes(isTrackable) {
            trackedKeys.remember(key, for: tracker)
        }
    }

    /// Notes that a command which has just been accepted may write.
    func trackWrites(_ index: Int) {
        guard let tracker = state.tracker, !tracker.options.skipsOwnWrites,
            !shared.table.entries[index].flags.isDisjoint(with: [.write, .script])
        else { return }
        tracker.writesEnd = session.replies.tail
    }

    /// Tells the client to forget all keys, together with the reply to its own flush.
    func noteFlush() {
        guard let tracker = state.tracker, tracker.mayHaveCached || tracker.options.isBroadcast else { return }
        tracker.mayHaveCached = false
        InvalidationDelivery(session: session, tracker: tracker).send([.all])
    }

    /// Completes the output of this turn with the invalidations that belong to its replies.
    func endTurn() {
        guard let tracker = state.tracker else { return }
        for (reads, mark) in exchange(&tracker.scriptReads, with: []) { track(reads, since: mark, for: tracker) }
        InvalidationDelivery(session: session, tracker: tracker).endTurn()
    }

    /// Pushes an invalidation to the client, behind its pending replies.
    func deliver(_ invalidation: Invalidation) { if let push = encode(invalidation) { session.pushes.push(push) } }

    func deliverAhead(_ invalidation: Invalidation) {
        if let push = encode(invalidation) { session.pushes.pushAhead(push) }
    }

    /// The result is nil for a RESP2 client outside subscriber mode, which would mistake the message for a reply.
    private func encode(_ invalidation: Invalidation) -> Pushes? {
        guard isRESP3 || session.subscriber.isSubscriber else { return nil }
        let words = isRESP3 ? ["invalidate"] : ["message", Invalidation.channel]
        return Pushes { array in
            array.writeArrayHead(words.count + 1)
            for word in words { array.writeBulk(word) }
            switch invalidation {
            case .keys(let keys): array.writeBulks(keys)
            case .all: array.writeNull(isRESP3: isRESP3)
            }
        }
    }

    // MARK: Scripts

    // The keys that a script reads are known only after it ends. Any that changed since the script began are
    // invalidated right after the reply. The rest are tracked as usual.

    /// Extracts the client's reply from the leader's answer to a script, and tracks the keys that the script read.
    func extractReply(in answer: [UInt8], to order: ScriptOrder) -> [UInt8] {
        guard let mark = order.trackingMark else { return answer }
        guard let (reads, reply) = try? ScriptReads.split(answer) else {
            return Array("-ERR internal: the leader's answer to the script cannot be decoded\r\n".utf8)
        }
        // Track the keys at the end of the turn, because a reply may be only partly written at this point.
        state.tracker?.scriptReads.append((reads ?? ScriptReads(order.words.keys), mark))
        return reply
    }

    private func track(_ reads: ScriptReads, since mark: UInt64, for tracker: Tracker) {
        let delivery = InvalidationDelivery(session: session, tracker: tracker)
        guard reads.isComplete else { return delivery.send([.all]) }
        var changed: [Invalidation] = []
        for key in reads.keys where key.withUnsafeBytes(isTrackable) {
            if trackedKeys.recent.mayHaveChanged(key, since: mark, ignoring: tracker.ignoredWriter) {
                changed.append(.keys([key]))
            } else {
                trackedKeys.remember(key, for: tracker)
            }
        }
        if !changed.isEmpty { delivery.send(changed) }
    }

    /// The keys to track for a command.
    ///
    /// As in Redis, only read-only commands are tracked.
    func keysRead(by index: Int, _ arguments: Arguments) -> [[UInt8]] {
        let command = shared.table.commands[index]
        guard command.flags.contains(.readOnly), !command.flags.contains(.transaction),
            let positions = try? command.keyIndices(in: arguments)
        else { return [] }
        return positions.map { Array(arguments[$0]) }
    }

    private func isTrackable(_ key: UnsafeRawBufferPointer) -> Bool {
        key.count <= shared.limits.keyBytesMax && service.mayRead(key)
    }
}
