import KVBase
import KVRequests
import NIOCore

// Commands between MULTI and EXEC are queued. EXEC runs them into a `Capture` and submits one request, which becomes
// one log entry. The entry applies atomically, or not at all if a watched key has changed. If its parts for several slots
// depend on each other or could fail alone, the leader's lane decides them first. A transaction that only reads one
// slot needs no log entry, unless earlier writes of the connection are in flight.

extension CommandGroup {
    /// Commands that make several commands atomic.
    static let transactions = CommandGroup(
        "transactions",
        category: .transaction,
        reasonAgainstScripts: "a script is already a transaction",
        commands: entries
    )
}

private let entries: [Command] = [
    Command("multi", 1, [.fast, .transaction], "Starts a transaction; commands are queued until EXEC.") {
        (client, arguments) throws(RESPError) in
        try client.multi(arguments)
    },
    Command(
        "exec",
        1,
        [.write, .transaction, .waitsForWatch],
        "Runs the queued commands atomically, unless a watched key changed."
    ) { (client, arguments) throws(RESPError) in
        try client.exec(arguments)
    },
    Command("discard", 1, [.fast, .transaction, .waitsForWatch], "Discards the queued commands.") {
        (client, arguments) throws(RESPError) in
        try client.discard(arguments)
    },
    Command(
        "watch",
        -2,
        [.readOnly, .transaction, .waitsForWatch, .waitsForWrites],
        keys: .all(.inspect),
        "Makes the next EXEC fail if one of these keys changes."
    ) { (client, arguments) throws(RESPError) in
        try client.watch(arguments)
    },
    Command("unwatch", 1, [.fast, .waitsForWatch], "Forgets the watched keys.") {
        (client, arguments) throws(RESPError) in
        try client.unwatch(arguments)
    },
]

// MARK: Handlers

extension RESPConnection {
    fileprivate func multi(_ arguments: Arguments) throws(RESPError) {
        guard queue == nil else { throw .line("ERR MULTI calls can not be nested") }
        queue = CommandQueue()
        if !shared.settings.isRedirecting { queue?.group = TransactionGroup(service.shardLayout, watching: watch) }
        replyOK()
    }

    fileprivate func discard(_ arguments: Arguments) throws(RESPError) {
        guard queue != nil else { throw .line("ERR DISCARD without MULTI") }
        queue = nil
        watch.removeAll()
        replyOK()
    }

    fileprivate func unwatch(_ arguments: Arguments) throws(RESPError) {
        watch.removeAll()
        replyOK()
    }

    fileprivate func watch(_ arguments: Arguments) throws(RESPError) {
        guard queue == nil else { throw .line("ERR WATCH inside MULTI is not allowed") }
        let parts = arguments.count - 1
        guard watch.count + parts <= shared.settings.watchedKeysMax else {
            throw .line("ERR at most \(shared.settings.watchedKeysMax) keys can be watched; see limits.watched_keys")
        }
        var keys: [[UInt8]] = []
        for index in 1...parts { keys.append(Array(try key(arguments, index))) }
        let slots = Set((watch.keys.prefix(1).map(\.key) + keys).map { Slot(key: $0) })
        if slots.count > 1 { try requireSpanning() }
        let tag = expect(parts: parts, .watched, .read)
        pending[tag >> 20].aggregate?.versions = Array(repeating: 0, count: parts)
        watch.ask(keys)
        for part in 0..<parts { batch.head(arguments[part + 1], tag: tag + UInt64(part)) }
    }

    func exec(_ arguments: Arguments) throws(RESPError) { try exec(in: nil) }

    /// Submits the queued commands as one request, in a session if there is a stamp.
    func exec(in stamp: SessionStamp?) throws(RESPError) {
        guard let queue else { throw .line("ERR EXEC without MULTI") }
        let watched = watch
        self.queue = nil
        watch.removeAll()
        guard !queue.isRefused else {
            throw .line("EXECABORT Transaction discarded because of previous errors.")
        }
        if isOverDataLimit { try refuseIfGrowing(queue) }
        if lacksReplicas, queue.commands.contains(where: { isPlainWrite($0.index) }) {
            throw .line("EXECABORT Transaction discarded because of: \(ReplicaMinimum.refusal.text)")
        }
        if let survey = queue.commands.first, isSurvey(survey.index) {
            guard stamp == nil else { throw .line("EXECABORT a session cannot hold this command; send it on its own") }
            return runSurveys(queue)
        }
        guard !watched.isBroken else { throw .line("EXECABORT a watched key could not be read; nothing was done") }
        let first = batch.items.count
        let capture = Capture()
        for (key, version) in watched.keys {
            key.withUnsafeBytes { batch.check($0, .version(version), tag: 0) }
        }
        capture.checks = watched.keys.count
        for command in queue.commands { run(command, capture) }
        let mayBeView = queue.onlyReads && stamp == nil && submitted.writes + batched.writes == 0
        try submit(capture, from: first, in: stamp, mayBeView: mayBeView)
    }

    /// Answers a command with too few arguments or too many.
    func refuseArity(of index: Int) {
        rejectOrAbort(index, RESPError.wrongArity(shared.table.commands[index].name).text)
    }

    /// Like `reject`, but an EXEC ends its transaction, as in Redis.
    func rejectOrAbort(_ index: Int, _ line: String) {
        guard shared.table.commands[index].name == "exec" else { return reject(index, line) }
        queue = nil
        watch.removeAll()
        reject(index, "EXECABORT Transaction discarded because of: \(line.dropFirst(line.hasPrefix("ERR ") ? 4 : 0))")
    }

    /// Keeps a command for EXEC.
    func enqueue(_ index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) {
        let command = shared.table.commands[index]
        current.command = CommandTable.Index(index)
        guard command.accepts(argumentCount: arguments.count) else { return refuseArity(of: index) }
        if let refusal = refusalAmongSurveys(index) {
            queue?.isRefused = true
            return replyError(refusal)
        }
        guard !entry.flags.contains(.alone) || isSurvey(index) else {
            queue?.isRefused = true
            return replyError("ERR '\(command.name)' is not supported in a transaction")
        }
        if queue?.group != nil {
            for key in (try? keyIndices(command, arguments)) ?? [] {
                if let refusal = queue?.group?.admit(arguments[key]) { return reject(index, refusal.respLine) }
            }
        }
        let bytes = (queue?.byteCount ?? 0) + CommandQueue.size(arguments)
        guard bytes <= shared.settings.queuedBytesMax else {
            queue?.isRefused = true
            return replyError(RESPError.overAtomicBytes("the transaction", shared.settings.queuedBytesMax).text)
        }
        queue?.append(index, arguments, mayWrite: entry.flags.contains(.write) || entry.flags.contains(.publishes))
        if command.flags.contains(.script), command.name.hasPrefix("fcall") { refreshCatalogForTransaction() }
        if entry.flags.contains(.script) || entry.flags.contains(.container),
            prepareScripts(forQueued: command.name, arguments)
        {
            return
        }
        reply { output, _ in output.writeSimple("QUEUED") }
    }
}
