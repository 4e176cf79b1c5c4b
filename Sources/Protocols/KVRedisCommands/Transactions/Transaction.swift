import KVAccess
import KVBase
import KVRequests

/// A client's watched keys, and its queued commands between MULTI and EXEC.
struct Transaction: CommandHandlers {
    struct State {
        fileprivate var queue: CommandQueue?
        fileprivate var watch = WatchedKeys()
        fileprivate var translation: SlicedExec?
    }

    let session: RedisSession
    private var state: State {
        get { session.transactionState }
        nonmutating _modify { yield &session.transactionState }
    }

    private static let surveyNames: Set = [
        "cluster", "dbsize", "flushall", "flushdb", "info", "keys", "randomkey", "scan", "wait", "waitaof",
    ]
    private static let subscribeNames: Set = ["subscribe", "psubscribe", "ssubscribe"]
    private static let unsubscribeNames: Set = ["unsubscribe", "punsubscribe", "sunsubscribe"]

    /// The commands queued since MULTI; nil if no transaction is open.
    var queue: CommandQueue? { state.queue }
    var watch: WatchedKeys { state.watch }
    var isOpen: Bool { state.queue != nil }
    /// Whether a transaction is open, and none of its commands can write.
    var onlyReads: Bool { state.queue?.onlyReads == true }
    var watchedCount: Int { state.watch.count }
    /// The approximate memory of the queued commands and the watched keys.
    var byteCount: Int { isOpen ? queuedBytes + state.watch.byteCount : state.watch.byteCount }
    /// Not inlined, because reading the queue copies the whole state, even if no transaction is open.
    private var queuedBytes: Int { @inline(never) get { state.queue?.byteCount ?? 0 } }

    /// Makes the next EXEC fail, if a transaction is open.
    func markRefused() { state.queue?.isRefused = true }

    /// Like `markRefused`, for a command that Redis would have queued.
    func markRefused(byLimitOn reach: CommandReach) {
        markRefused()
        // A refused transaction can be of any length, so the keys of a second such command are not kept.
        let all = state.queue?.refusedByLimit == nil ? reach : .all
        state.queue?.refusedByLimit = all
    }

    /// Drops the queued commands and the watched keys.
    func reset() {
        state = State()
        if session.uploads.areHeld { session.uploads.noteEndOfTransaction() }
    }

    func noteVersions(_ aggregate: Aggregate) { state.watch.take(aggregate) }

    /// Takes over the keys that an earlier session has watched.
    func restore(_ keys: WatchedKeys) { state.watch = keys }

    func multi(_ arguments: Arguments) throws(RESPError) {
        guard !isOpen else { throw .own("ERR MULTI calls can not be nested") }
        state.queue = CommandQueue()
        replyOK()
    }

    func discard(_ arguments: Arguments) throws(RESPError) {
        guard isOpen else { throw .own("ERR DISCARD without MULTI") }
        reset()
        replyOK()
    }

    func unwatch(_ arguments: Arguments) throws(RESPError) {
        state.watch.removeAll()
        replyOK()
    }

    func watchKeys(_ arguments: Arguments) throws(RESPError) {
        guard !isOpen else { throw .own("ERR WATCH inside MULTI is not allowed") }
        let parts = arguments.count - 1
        let keys: [[UInt8]]
        do { keys = try keysToWatch(arguments) } catch {
            // The EXEC may already be on its way, and must not run unguarded.
            state.watch.noteRefusal()
            throw error
        }
        let slots = Set((state.watch.keys.prefix(1).map(\.key) + keys).map { Slot(key: $0) })
        if slots.count > 1 { try requireSpanning() }
        let tag = expect(parts: parts, .watched, .read)
        session.replies[aggregateOf: tag >> 20]?.versions = Array(repeating: 0, count: parts)
        state.watch.ask(keys)
        // A watched key can guard keys of other groups, so no later read may see an older state than WATCH does.
        if !service.shardLayout.plantedBugs.contains(.readOvertakesWatch) {
            session.pipeline.holdCommands(until: tag >> 20)
        }
        // An older leader would fail every EXEC that checks an `Absence`.
        let marksAbsence = service.shardLayout.speaksVersion2
        for part in 0..<parts {
            let (key, tag) = (arguments[part + 1], tag + UInt64(part))
            if marksAbsence { batch.watch(key, tag: tag) } else { batch.head(key, tag: tag) }
        }
    }

    /// Returns the keys of a WATCH, or throws if they exceed a limit.
    private func keysToWatch(_ arguments: Arguments) throws(RESPError) -> [[UInt8]] {
        let watchedKeysMax = shared.current(\.watchedKeysMax)
        guard watchedCount + arguments.count - 1 <= watchedKeysMax else {
            throw .line("ERR at most \(watchedKeysMax) keys can be watched; see limits.watched_keys")
        }
        return try (1..<arguments.count).map { index throws(RESPError) in Array(try key(arguments, index)) }
    }

    func exec(_ arguments: Arguments) throws(RESPError) { try exec(in: nil) }

    /// Submits the queued commands as one request; a stamp from KV.SESSION makes it safe to retry.
    func exec(in stamp: SessionStamp?, home: SessionHome? = nil) throws(RESPError) {
        guard let queue = state.queue else { throw .own("ERR EXEC without MULTI") }
        let (watched, ahead) = (state.watch, state.translation)
        reset()
        guard !queue.isRefused else {
            if queue.refusedByLimit != nil { noteRefusal(of: queue) }
            throw .line("EXECABORT Transaction discarded because of previous errors.")
        }
        try session.authorization.recheck(queue)
        if session.admission.hasDataLimit { try session.admission.refuseIfGrowing(queue) }
        if session.admission.lacksReplicas, queue.commands.contains(where: { session.admission.isPlainWrite($0.index) })
        {
            throw .discarding(becauseOf: ReplicaMinimum.refusal.text)
        }
        do { try submit(queue, watching: watched, ahead, in: stamp, home: home) } catch {
            if error.isKVsOwn { noteRefusal(of: queue) }
            throw error
        }
    }

    private func noteRefusal(of queue: CommandQueue) {
        var reach = CommandReach(queue, shared.table)
        reach.add(queue.refusedByLimit ?? CommandReach())
        session.writeGuard.noteRefusal(reach, isRead: queue.onlyReads && queue.refusedByLimit == nil)
    }

    private func submit(
        _ queue: CommandQueue,
        watching watched: WatchedKeys,
        _ ahead: SlicedExec?,
        in stamp: SessionStamp?,
        home: SessionHome?
    ) throws(RESPError) {
        if let survey = queue.commands.first, isSurvey(survey.index) {
            guard stamp == nil else { throw .line("EXECABORT a session cannot hold this command; send it on its own") }
            return runSurveys(queue)
        }
        guard !watched.isBroken else { throw .line("EXECABORT a watched key could not be read; nothing was done") }
        let first = batch.items.count
        if let ahead {
            precondition(first == 0, "a request was made while EXEC waited")
            batch.swapRequests(with: &ahead.requests)
        }
        let capture = ahead?.capture ?? beginCapture(checking: watched)
        for command in queue.commands[(ahead?.commandCount ?? 0)...] where capture.refusal == nil {
            session.destination.run(command, capture)
        }
        // The subscription would begin only after the commit, and miss the messages of the writes in between.
        if !capture.actions.isEmpty, batch.items.count - first > capture.checks, has(Self.subscribeNames, in: queue) {
            capture.fail(.line("ERR a transaction cannot both subscribe and use keys; subscribe before MULTI"))
        }
        // A session cannot hold the script that would publish the messages, and they must not overtake an UNSUBSCRIBE.
        if !capture.messages.isEmpty, stamp == nil, capture.refusal == nil, !batch.onlyReads(from: first),
            !has(Self.unsubscribeNames, in: queue)
        {
            ScriptLauncher(session: session).addLastMessages(of: queue, to: capture)
        }
        if let refusal = capture.refusal {
            if batch.items.count > first { batch.removeItems(from: first) }
            throw .discarding(becauseOf: refusal.text)
        }
        defer { batch.redirects = shared.settings.isRedirecting }
        if let home, batch.items.count == first, !capture.unrepeatableActions.isEmpty, service.mayWrite(.empty) {
            // Only a shard can recognize a retry, so a transaction without keys goes to one that has the session.
            (batch.redirects, capture.checks) = (false, 1)
            home.key.withUnsafeBytes { batch.head($0, tag: 0) }
        }
        let mayBeUnlogged = queue.onlyReads && stamp == nil
        try session.destination.submitCapture(capture, from: first, in: stamp, mayBeUnlogged: mayBeUnlogged)
        // A command such as SUBSCRIBE takes effect with the reply, and changes how later commands are dispatched.
        if !capture.actions.isEmpty, !session.pipeline.holdsCommands,
            queue.commands.contains(where: { !session.table.entries[$0.index].mayBeDispatchedEarly })
        {
            session.pipeline.holdCommands(until: session.replies.tail - 1)
        }
    }

    private func has(_ names: Set<String>, in queue: CommandQueue) -> Bool {
        queue.commands.contains { names.contains(shared.table.commands[$0.index].name) }
    }

    private func beginCapture(checking watched: WatchedKeys) -> Capture {
        let capture = Capture()
        for (key, version) in watched.keys {
            key.withUnsafeBytes { batch.check($0, .version(version), tag: 0) }
            if Absence.revision(in: version) != nil { capture.checksAbsence = true }
        }
        capture.checks = watched.keys.count
        return capture
    }

    /// Translates a slice of a long transaction; returns false if EXEC must wait for a later turn.
    @inline(never)
    func isReadyForExec() -> Bool {
        guard queuedBytes > 2 * SlicedExec.sliceBytes, let queue = state.queue, !queue.isRefused else { return true }
        guard !session.pipeline.isBusy else { return false }
        // Only plain commands leave the session as it is while they are translated.
        guard state.translation != nil || queue.commands.allSatisfy({ session.table.entries[$0.index].isPlain }) else {
            return true
        }
        session.pipeline.submitBatch()
        let ahead = state.translation ?? SlicedExec(queue, in: session) { beginCapture(checking: state.watch) }
        state.translation = ahead
        guard ahead.translateSlice(of: queue, in: session) else { return true }
        session.markDirty()
        return false
    }

    /// Keeps a command for EXEC.
    func enqueue(_ index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) {
        let command = shared.table.commands[index]
        session.dispatcher.attribute(to: index)
        guard command.accepts(argumentCount: arguments.count) else { return session.dispatcher.refuseArity(of: index) }
        // A Redis Cluster refuses such a command when it is queued, so that the rest of the transaction does not run.
        if shared.settings.isRedirecting, let keys = try? command.keyIndices(in: arguments),
            keys.contains(where: { Slot(key: arguments[$0]) != Slot(key: arguments[keys[0]]) })
        {
            return session.dispatcher.reject(index, RESPError.crossSlot.text)
        }
        if let refusal = refusalToQueue(index, entry, arguments) {
            var reach = CommandReach()
            reach.add(queued: command, arguments)
            markRefused(byLimitOn: reach)
            return session.destination.replyError(refusal)
        }
        state.queue?.append(
            index,
            arguments,
            mayWrite: entry.flags.contains(.write) || entry.flags.contains(.publishes)
        )
        if command.flags.contains(.script), command.name.hasPrefix("fcall") {
            return session.catalog.refreshCatalogForTransaction()
        }
        if entry.flags.contains(.script) || entry.flags.contains(.container),
            ScriptingCommands(session: session).prepareScripts(forQueued: command.name, arguments)
        {
            return
        }
        reply { output, _ in output.writeSimple("QUEUED") }
    }

    /// The error for a command that kv cannot add to the transaction, although Redis could.
    private func refusalToQueue(_ index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) -> String? {
        if let refusal = refusalAmongSurveys(index) { return refusal }
        guard !entry.flags.contains(.alone) || isSurvey(index) else {
            return "ERR '\(shared.table.commands[index].name)' is not supported in a transaction"
        }
        let bytes = (state.queue?.byteCount ?? 0) + CommandQueue.size(arguments)
        guard bytes > shared.settings.queuedBytesMax.withRoomForElement else { return nil }
        return RESPError.overAtomicBytes("the transaction", shared.settings.queuedBytesMax).text
    }

    // MARK: Surveys

    // A survey is a command that concerns all shards or the whole node, such as DBSIZE. It cannot be part of a
    // transaction's log entry. Some clients wrap every pipeline in MULTI, however, so a transaction that contains only
    // surveys is allowed. They run as separate commands.

    /// The limit on commands such as DBSIZE in one transaction; they all run concurrently.
    static let surveysMax = 16

    /// Whether the queued commands are surveys, such as DBSIZE.
    private var isSurveying: Bool { state.queue?.commands.first.map { isSurvey($0.index) } ?? false }

    func isSurvey(_ index: Int) -> Bool {
        shared.table.entries[index].flags.contains(.alone)
            && Self.surveyNames.contains(shared.table.commands[index].name)
    }

    /// Returns an error if queuing this command would break the rules for *surveys*, which are commands such as DBSIZE.
    ///
    /// A transaction with a survey may not watch keys. If it has several commands, they must all be read-only surveys,
    /// and there may be at most `surveysMax` of them.
    private func refusalAmongSurveys(_ index: Int) -> String? {
        guard let queue = state.queue, isSurvey(index) || isSurveying else { return nil }
        let onlyReads = queue.onlyReads && !shared.table.entries[index].flags.contains(.write)
        let fits = isSurvey(index) && isSurveying && onlyReads && queue.commands.count < Self.surveysMax
        if watchedCount == 0, queue.commands.isEmpty || fits { return nil }
        let survey = shared.table.commands[isSurvey(index) ? index : queue.commands[0].index].name
        if isSurvey(index), isSurveying, queue.commands.count >= Self.surveysMax {
            return "ERR a transaction may have at most \(Self.surveysMax) commands such as '\(survey)'; split it"
        }
        return "ERR '\(survey)' cannot share a transaction with WATCH or other commands; send it outside MULTI"
    }

    /// Runs a transaction that contains only commands such as DBSIZE, and returns their replies as an array.
    private func runSurveys(_ queue: CommandQueue) {
        reply { output, _ in output.writeArrayHead(queue.commands.count) }
        for queued in queue.commands {
            session.dispatcher.attribute(to: queued.index)
            queued.withArguments { arguments in
                do throws(RESPError) { try session.databases.invoke(queued.index, arguments) } catch {
                    session.destination.replyError(error.text)
                }
            }
        }
    }
}
