import KVAccess
import KVBase
import KVRequests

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

    /// If more than this many redirected invalidations are queued, the client's whole cache is invalidated instead.
    static let redirectedInvalidationsMax = 4_096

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
        var options = try TrackingOptions(arguments, keyBytesMax: shared.limits.keyBytesMax)
        if let id = options.redirect { try checkRedirect(to: id) }
        guard arguments.matches(2, "ON") else {
            guard arguments.matches(2, "OFF") else { throw .syntax }
            stopTracking()
            return replyOK()
        }
        if session.subscriber.closeIfCutOff() { throw RESPError(ServiceError.cutOff) }
        guard !shared.messages.hub.hasOlderPeer else {
            throw .line("ERR a node runs an older version that does not report changes; finish the upgrade first")
        }
        session.subscriber.expectPushes()
        let before = state.tracker?.options
        try options.follow(before)
        let tracker = state.tracker ?? Tracker(session, options)
        if state.tracker == nil {
            // Process pending events first, so that the client gets no invalidations for earlier changes.
            session.subscriber.subscribers.catchUp(session)
            do { try trackedKeys.add(tracker) } catch { throw RESPError(error) }
        }
        (tracker.options, tracker.isRedirectBroken, state.tracker) = (options, false, tracker)
        shared.messages.tracking.change { $0.prefixes += options.prefixes.count - (before?.prefixes.count ?? 0) }
        session.subscriber.noteListening()

        session.subscriber.replyWhenSettled { output, _ in output.writeSimple("OK") }
    }

    /// Throws unless the target of REDIRECT exists and belongs to the same user; administrators may choose any target.
    private func checkRedirect(to id: UInt64) throws(RESPError) {
        guard let target = shared.session(id), service.isAdministrator || target.service.name == service.name else {
            throw .own("ERR The client ID you want redirect to does not exist")
        }
    }

    func stopTracking() {
        guard let tracker = state.tracker else { return }
        state.tracker = nil
        trackedKeys.remove(tracker)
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
        if session.replies.isEmpty { tracker.ownWrites.confirm() }
        tracker.scriptMark = nil
        let remembers = tracker.remembersReads
        let flags = shared.table.entries[index].flags
        let isExec = flags.isSuperset(of: [.transaction, .write])
        // As in Redis, CLIENT CACHING lasts through a transaction and through other subcommands of CLIENT.
        if !flags.contains(.transaction) || isExec, shared.table.commands[index].name != "client" {
            tracker.hasException = false
        }
        guard remembers else { return }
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

    /// Records the events that a command will cause, so that NOLOOP can skip the client's own writes.
    ///
    /// This is called after the command's handler has accepted the command.
    func trackWrites(_ index: Int, _ arguments: Arguments) {
        guard let tracker = state.tracker, tracker.options.skipsOwnWrites else { return }
        let command = shared.table.commands[index]
        let count = OwnWrites.eventCount(of: command.name, arguments)
        guard count > 0, let positions = try? command.keyIndices(in: arguments) else { return }
        for key in Set(positions.map { Array(arguments[$0]) }) {
            trackedKeys.expect(count, for: key, from: tracker)
        }
    }

    func send(_ invalidations: [Invalidation], of tracker: Tracker) {
        shared.messages.invalidations.add(UInt64(invalidations.count))
        guard tracker.options.redirect != nil else { return invalidations.forEach(deliver) }
        tracker.redirected += invalidations.map { (session.replies.tail, $0) }
        redirectInvalidations()
        if tracker.redirected.count > Self.redirectedInvalidationsMax {
            tracker.redirected = [(session.replies.tail, .all)]
        }
    }

    /// Forwards redirected invalidations once the replies that precede them have been written.
    func redirectInvalidations() {
        guard let tracker = state.tracker, !tracker.redirected.isEmpty else { return }
        let ready = tracker.redirected.prefix { !session.pushes.hasRepliesDue(before: $0.sequence) }.map(\.invalidation)
        guard !ready.isEmpty else { return }
        tracker.redirected.removeFirst(ready.count)
        guard let id = tracker.options.redirect else { return ready.forEach(deliver) }
        if let target = shared.session(id) {
            return target.onLoop { ready.forEach(target.tracking.deliver) }
        }
        tracker.isRedirectBroken = true
        session.subscriber.noteListening()
        guard isRESP3 else { return }
        let notice = Pushes { array in
            array.writeArrayHead(2)
            array.writeBulk("tracking-redir-broken")
            array.writeNumber(Int64(clamping: id))
        }
        session.pushes.push(notice)
    }

    /// Pushes an invalidation to the client.
    ///
    /// A RESP2 client receives invalidations only in subscriber mode. In any other mode, the client would mistake the
    /// message for a reply.
    private func deliver(_ invalidation: Invalidation) {
        guard isRESP3 || session.subscriber.isSubscriber else { return }
        let words = isRESP3 ? ["invalidate"] : ["message", Invalidation.channel]
        let message = Pushes { array in
            array.writeArrayHead(words.count + 1)
            for word in words { array.writeBulk(word) }
            switch invalidation {
            case .keys(let keys): array.writeBulks(keys)
            case .all: array.writeNull(isRESP3: isRESP3)
            }
        }
        session.pushes.push(message)
    }

    /// Sends the invalidations that NOLOOP suppressed because they seemed to come from this client's own writes.
    ///
    /// This is needed after one of those writes fails, because another client may have caused the events instead.
    func distrustOwnWrites() {
        guard let tracker = state.tracker else { return }
        let keys = tracker.ownWrites.abandon()
        if !keys.isEmpty { send([.keys(keys)], of: tracker) }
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
        // Track the keys in a later task, because a reply may be only partly written at this point.
        loop.eventLoop.execute { track(reads ?? ScriptReads(order.words.keys), since: mark) }
        return reply
    }

    private func track(_ reads: ScriptReads, since mark: UInt64) {
        guard let tracker = state.tracker else { return }
        guard reads.isComplete else { return send([.all], of: tracker) }
        var changed: [Invalidation] = []
        for key in reads.keys where key.withUnsafeBytes(isTrackable) {
            if trackedKeys.recent.mayHaveChanged(key, since: mark) {
                changed.append(.keys([key]))
            } else {
                trackedKeys.remember(key, for: tracker)
            }
        }
        if !changed.isEmpty { send(changed, of: tracker) }
    }

    /// Records that a script on this node is about to write these keys, so that NOLOOP can skip the resulting events.
    ///
    /// The keys include their database prefix.
    func trackWrites(to keys: [[UInt8]]) {
        guard let tracker = state.tracker, tracker.options.skipsOwnWrites else { return }
        for key in keys {
            trackedKeys.expect(1, for: Array(Database.name(of: key)), from: tracker)
        }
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
