import KVAccess
import KVRequests
import KVTelemetry
import NIOCore
import Synchronization

/// The mode set by CLIENT REPLY, which determines whether commands get replies.
enum ReplyMode {
    case on
    case off
    /// All commands except the next one are answered.
    case skip
}

/// Looks a command up, checks that it may run now, and then queues it for EXEC or calls its handler.
struct Dispatcher: SessionPart {
    struct State {
        fileprivate var current: (command: CommandTable.Index, startedAt: UInt64) = (0, 0)
        fileprivate var replyMode = ReplyMode.on
        fileprivate var isSilent = false
    }

    let session: RedisSession
    private var state: State {
        get { session.dispatcherState }
        nonmutating _modify { yield &session.dispatcherState }
    }

    /// The command that is being dispatched, and when its bytes were read.
    var current: (command: CommandTable.Index, startedAt: UInt64) { state.current }
    var replyMode: ReplyMode { state.replyMode }
    /// Whether CLIENT REPLY drops the reply of the current command, which still runs like any other.
    var isSilent: Bool { state.isSilent }

    func beginBurst() { state.current.startedAt = loop.turnTime() }

    /// Attributes subsequent replies to the command at `index` in the per-command statistics.
    func attribute(to index: Int) { state.current.command = CommandTable.Index(index) }

    /// Runs the command that the parser found.
    /// - Returns: false if the command must wait for earlier ones; nothing was done in that case.
    func execute(_ arguments: Arguments) -> Bool {
        guard !session.databases.hasTentativeSelection || session.databases.settleSelection() else { return false }
        return state.replyMode == .on ? dispatch(arguments) : dispatchSilently(arguments)
    }

    private func dispatch(_ arguments: Arguments) -> Bool {
        guard let index = session.table.find(arguments[0]) else { return refuseUnknown(arguments) }
        let entry = session.table.entries[index]
        guard session.pipeline.isTurn(of: index, entry, arguments) else { return false }
        if session.writeGuard.isActive, session.writeGuard.refuses(index, entry, arguments) { return true }
        if session.authorization.refuses(index, entry, arguments) { return true }
        if entry.flags.contains(.container), let refusal = refusalOfPart(shared.table.commands[index], arguments) {
            reject(index, refusal.text)
            return true
        }
        if session.subscriber.isListening, session.subscriber.refuses(index) { return true }
        if shared.oversight.restraints.isAny, let isTaken = session.admission.restrain(index, arguments) {
            return isTaken
        }
        if entry.flags.contains(.write), session.admission.hasDataLimit,
            session.admission.isRefusedByDataLimit(index, arguments)
        {
            return true
        }
        if entry.flags.contains(.admin) { session.auditor.audit(shared.table.commands[index], arguments) }
        if session.transaction.isOpen, !entry.flags.contains(.transaction) {
            session.transaction.enqueue(index, entry, arguments)
            return true
        }
        state.current.command = CommandTable.Index(index)
        guard entry.accepts(argumentCount: arguments.count) else {
            refuseArity(of: index)
            return true
        }
        if session.statistics.isTiming { session.statistics.startTiming(index, entry, arguments) }
        if shared.oversight.monitors.count > 0 { session.monitoring.showToMonitors(index, arguments) }
        if session.subscriber.isListening { session.tracking.trackReads(index, arguments) }
        do throws(RESPError) {
            try session.databases.invoke(index, arguments)
            if session.subscriber.isListening { session.tracking.trackWrites(index) }
        } catch {
            session.writeGuard.noteRefusal(of: index, arguments, with: error)
            session.destination.replyError(error.text)
        }
        session.pipeline.endCommand()
        return true
    }

    /// Returns false if the refusal must wait for earlier commands.
    @inline(never)
    private func refuseUnknown(_ arguments: Arguments) -> Bool {
        if session.pipeline.holdsCommands { return false }
        state.current.command = CommandTable.Index(shared.table.commands.count)
        if isWord(arguments[0], "POST") || isWord(arguments[0], "HOST:") {
            refuseForeignProtocol(arguments)
        } else {
            session.transaction.markRefused()
            if let reach = CommandReach(unsupported: arguments, shared.table) { session.writeGuard.noteRefusal(reach) }
            session.destination.replyError(unknownCommandLine(arguments))
        }
        return true
    }

    /// Refuses a command before it runs, which also makes an open transaction fail.
    func reject(_ index: Int, _ line: String) {
        state.current.command = CommandTable.Index(index)
        session.transaction.markRefused()
        shared.oversight.extraCalls.noteRejection(of: index)
        session.destination.replyError(line)
    }

    /// Rejects a command that is too large to read.
    ///
    /// Returns false if the rejection must wait for earlier commands.
    func refuseOversized(_ reason: String, _ reach: CommandReach) -> Bool {
        if session.pipeline.holdsCommands { return false }
        guard !service.isLocked else {
            refuse("Protocol error: too many bytes before authentication")
            return true
        }
        session.reader.afterSkipping {
            state.current.command = CommandTable.Index(shared.table.commands.count)
            session.writeGuard.noteRefusal(reach)
            obeyingReplyMode {
                session.destination.replyError("ERR \(reason)")
                return true
            }
        }
        return true
    }

    /// Rejects a command whose remaining bytes will be skipped; `words` are those that have arrived.
    func rejectUnread(
        _ index: Int,
        _ words: CommandQueue.Queued,
        _ error: RESPError,
        cause: ServiceError = WriteGuard.limit
    ) {
        func answer() {
            obeyingReplyMode {
                reject(index, error.text)
                return true
            }
        }
        guard error.isKVsOwn, cause.code != .moved, cause.stopsLaterWrites() else { return answer() }
        session.reader.afterSkipping {
            words.withArguments { session.writeGuard.noteRefusal(CommandReach(beginningWith: $0, shared.table), cause) }
            answer()
        }
    }

    /// Applies the checks of `dispatch` to a command whose long value has not arrived.
    ///
    /// - Returns: true if the command was refused, false if it must wait, and nil if its value may be stored.
    func restrainUpload(_ value: AnnouncedValue, _ arguments: Arguments) -> Bool? {
        guard let outer = session.table.find(arguments[0]) else {
            preconditionFailure("an unknown command has a value")
        }
        let (index, inner) = (value.place.command, arguments.dropping(value.place.namePosition))
        return obeyingReplyMode {
            if session.authorization.refuses(outer, session.table.entries[outer], arguments) { return true }
            if outer != index, session.authorization.refuses(index, session.table.entries[index], inner) { return true }
            if session.subscriber.isListening, session.subscriber.refuses(outer) { return true }
            if shared.oversight.restraints.isAny, let isTaken = session.admission.restrain(index, inner) {
                return isTaken
            }
            guard session.admission.hasDataLimit else { return nil }
            // RESTORE checks the stored size of its string, once that is known.
            let length = value.payload == nil ? value.length : 0
            return session.admission.isRefusedByDataLimit(index, inner, uploadBytes: length) ? true : nil
        }
    }

    /// Runs a check of a command that is not dispatched; the check returns true if it has answered the command.
    @discardableResult
    private func obeyingReplyMode(_ check: () -> Bool?) -> Bool? {
        state.isSilent = state.replyMode != .on
        defer { state.isSilent = false }
        let isAnswered = check()
        if isAnswered == true, state.replyMode == .skip { state.replyMode = .on }
        return isAnswered
    }

    /// Records the subcommand for CLIENT LIST, and returns an error if it is unknown or has the wrong arity.
    private func refusalOfPart(_ command: Command, _ arguments: Arguments) -> RESPError? {
        let part = arguments.count > 1 ? command.indexOfSubcommand(arguments[1]) : nil
        info.usage.part.store(UInt8(part ?? Int(UInt8.max)), ordering: .relaxed)
        if part == nil, arguments.count > 1,
            shared.table.refusalLine("\(command.name)|\(arguments.shown(1, bytesMax: 32).lowercased())") != nil
        {
            // Redis would have queued it, and run the rest of its transaction.
            session.writeGuard.noteRefusal(CommandReach())
        }
        return command.refusal(ofSubcommand: part, in: arguments, session)
    }

    private func unknownCommandLine(_ arguments: Arguments) -> String {
        let name = arguments.shown(0, bytesMax: 128)
        if let sentinel = shared.settings.sentinel {
            return "ERR unknown command '\(name)': this port is a sentinel; connect to the address from "
                + "SENTINEL GET-MASTER-ADDR-BY-NAME \(sentinel.masterName)"
        }
        if let line = shared.table.unsupportedLine(name.lowercased()) {
            guard session.transaction.isOpen, ["save", "shutdown", "sync", "psync"].contains(name.lowercased()) else {
                return line
            }
            return "ERR Command not allowed inside a transaction. Outside one, \(line.dropFirst("ERR ".count))"
        }
        var shown = ""
        for index in 1..<max(1, arguments.count) where shown.utf8.count < 128 {
            shown += "'\(arguments.shown(index, bytesMax: 128 - shown.utf8.count))' "
        }
        return "ERR unknown command '\(name)', with args beginning with: \(shown)"
    }

    /// CLIENT REPLY ON|OFF|SKIP.
    func setReplyMode(_ arguments: Arguments) throws(RESPError) {
        if arguments.matches(2, "ON") {
            resumeReplies()
            session.destination.replyOK()
        } else if arguments.matches(2, "OFF") {
            state.replyMode = .off
        } else if arguments.matches(2, "SKIP") {
            if state.replyMode != .off { state.replyMode = .skip }
        } else {
            throw .syntax
        }
    }

    /// Turns replies back on, starting with the current command.
    func resumeReplies() { (state.replyMode, state.isSilent) = (.on, false) }

    func stopReplies() { state.replyMode = .off }

    private func onlyReplies(_ arguments: Arguments) -> Bool {
        guard !session.transaction.isOpen, let index = session.table.find(arguments[0]) else { return false }
        return session.table.onlyReplies(index)
    }

    /// Like `dispatch`, but without a reply.
    private func dispatchSilently(_ arguments: Arguments) -> Bool {
        if session.hasClientLeft, onlyReplies(arguments) { return true }
        let mode = state.replyMode
        if mode == .skip { state.replyMode = .on }
        // Subscription confirmations are always sent, even if CLIENT REPLY has turned replies off.
        let ending = arguments[0].suffix("SUBSCRIBE".utf8.count)
        state.isSilent = !isWord(UnsafeRawBufferPointer(rebasing: ending), "SUBSCRIBE")
        defer { state.isSilent = false }
        let isTaken = dispatch(arguments)
        if !isTaken { state.replyMode = mode }
        return isTaken
    }

    /// Replies with a protocol error and closes the connection.
    func refuse(_ text: String) {
        shared.protocolErrors.add()
        state.current.command = CommandTable.Index(shared.table.commands.count)
        session.destination.replyError("ERR \(text)")
        session.closeAfterError()
    }

    /// Closes a connection that sent HTTP, as Redis does, because a web page may be attacking through a browser.
    private func refuseForeignProtocol(_ arguments: Arguments) {
        shared.foreignProtocols.add()
        shared.logger.warning(
            "security: closed a Redis connection that sent HTTP; a web page may be trying to reach this node",
            metadata: .keys([
                .client: "\(info.id)", .address: info.remoteAddress, .action: arguments.text(0).uppercased(),
            ])
        )
        session.pipeline.batch.removeAll()
        session.transaction.reset()
        session.replies.discardOutput()
        session.abort()
    }

    /// Answers a command with too few arguments or too many.
    func refuseArity(of index: Int) {
        rejectOrAbort(index, RESPError.wrongArity(shared.table.commands[index].name).text)
    }

    /// Rejects a command; if the command is EXEC, the transaction is also discarded, as in Redis.
    func rejectOrAbort(_ index: Int, _ line: String) {
        guard shared.table.isExec(index) else { return reject(index, line) }
        session.transaction.reset()
        reject(index, RESPError.discarding(becauseOf: line).text)
    }
}
