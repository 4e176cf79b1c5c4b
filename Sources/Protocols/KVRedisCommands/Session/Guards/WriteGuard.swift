import KVBase
import KVRequests
import KVTelemetry
import NIOCore

/// Keeps a pipelined write from running if kv has failed an earlier command on its keys.
///
/// This part judges the writes that have not been submitted. The `RequestLedger` stops those that have, and the
/// `Pipeline` holds a write back if an earlier one can still fail after it is logged.
struct WriteGuard: SessionPart {
    struct State {
        /// Whether any command has failed lately; ordinary commands check nothing else.
        fileprivate var isActive = false
        fileprivate var failed = FailedCommands()
        fileprivate var stopped = StoppedSlots()
        /// Where the current command or transaction begins in the input.
        fileprivate var offset = 0
        /// The last command that has failed; each of its requests reports the failure.
        fileprivate var lastFailure: UInt64?
        /// Whether the commands in the `Sequencer` have yet to be compared with a failure.
        fileprivate var hasUnjudgedCommands = false
    }

    /// The cause of a refusal by the session itself; a retry would meet it again.
    static let limit = ServiceError(.tooLarge, "")

    /// How long stopped writes alone may stop newly arriving ones; a long pipeline needs some seconds to arrive.
    private static let prolongationMax = TimeAmount.seconds(10)

    let session: RedisSession
    private var state: State {
        get { session.writeGuardState }
        nonmutating _modify { yield &session.writeGuardState }
    }

    @inline(__always)
    var isActive: Bool { session.writeGuardState.isActive }

    // MARK: Failures

    /// Notes the error of a dispatched command.
    ///
    /// An error that Redis would also give stops no write.
    @inline(never)
    func noteFailure(of sequence: UInt64, _ error: ServiceError) {
        guard !session.isClosed, session.replies.contains(sequence), state.lastFailure != sequence else { return }
        guard !error.isCommandsOwn, Int(session.replies[sequence].command) < shared.table.commands.count else { return }
        let (reply, known) = (session.replies[sequence], session.pipeline.reach(of: sequence))
        let (index, isRead) = (Int(reply.command), !session.replies.mayWrite(sequence))
        if error.isOfStoppedWrite {
            shared.stoppedWrites.behindWrite.add()
            if let known {
                _ = state.failed.stop(known, numbered: sequence)
                noteStopped(known, error)
            }
            (state.lastFailure, state.hasUnjudgedCommands) = (sequence, true)
            return
        }
        let isInSession = shared.table.commands[index].name == "kv.session"
        guard error.code != .moved, error.stopsLaterWrites(inSession: isInSession),
            let reach = known ?? (shared.table.commands[index].usesKeys ? .all : nil),
            !isRead || (!session.hasClientLeft && !reply.isSilent && !onlyInspects(index))
        else { return }
        state.failed.note(reach, numbered: sequence, end: sequence + 1, isRead: isRead, error)
        (state.isActive, state.lastFailure, state.hasUnjudgedCommands) = (true, sequence, true)
    }

    /// Like `noteFailure`, for an error of the session itself.
    func noteFailure(of sequence: UInt64, _ error: RESPError) {
        if error.isKVsOwn { noteFailure(of: sequence, Self.cause(of: error)) }
    }

    /// Notes that scripts or functions could not be stored or fetched; later calls would miss them, or run older code.
    func noteFailure(ofCode sequence: UInt64, _ error: RESPError) {
        guard !session.isClosed else { return }
        guard error.isKVsOwn else { return session.transaction.markRefused() }
        guard !session.transaction.isOpen else { return session.transaction.markRefused(byLimitOn: CommandReach()) }
        state.failed.note(CommandReach(), numbered: sequence, end: sequence + 1, isRead: true, Self.cause(of: error))
        state.isActive = true
    }

    /// An error with the same code, if that code is retryable.
    private static func cause(of error: RESPError) -> ServiceError {
        let causes = [ServiceError.Code.noLeader, .timeout, .unavailable, .overloaded, .diskFull].map {
            ServiceError($0, "")
        }
        return causes.first { error.text.hasPrefix($0.respLine.prefix { $0 != " " }) } ?? limit
    }

    /// Takes over from the ledger, which has stopped the submitted writes behind a failure so far.
    @inline(never)
    func takeOver(failureOf sequence: UInt64) {
        guard session.ledger.mayStopWrites else { return }
        session.ledger.noteKnown(sequence, from: session.replies.tail)
        state.isActive = true
    }

    /// Notes a command that has failed before it made any request.
    @inline(never)
    func noteRefusal(of index: Int, _ arguments: Arguments, with error: RESPError) {
        guard error.isKVsOwn else { return }
        var reach = self.reach(index, arguments)
        guard session.table.entries[index].flags.contains(.readOnly) else { return noteRefusal(reach) }
        guard !session.dispatcher.isSilent, !onlyInspects(index) else { return }
        // A key that is too long cannot be removed either.
        let keys = (try? shared.table.commands[index].keyIndices(in: arguments)) ?? []
        reach.slots = keys.filter { shared.limits.allows(key: arguments[$0]) }.map { Slot(key: arguments[$0]) }
        noteRefusal(reach, isRead: true)
    }

    /// Inside MULTI, the refusal counts once it has made EXEC fail.
    func noteRefusal(_ reach: CommandReach, _ error: ServiceError = Self.limit, isRead: Bool = false) {
        guard !session.transaction.isOpen else { return session.transaction.markRefused(byLimitOn: reach) }
        guard !reach.isEmpty else { return }
        // The command may get no reply slot, so it has the number of the command before it.
        let tail = session.replies.tail
        state.failed.note(reach, numbered: max(tail, 1) - 1, end: tail, isRead: isRead, error)
        state.isActive = true
    }

    /// Notes that a transaction's SELECT was undone; if kv has failed that transaction, no later write may run.
    func noteUndoneSelection() { state.failed.widen() }

    /// Whether the command returns nothing of a value, as EXISTS does.
    private func onlyInspects(_ index: Int) -> Bool { shared.table.commands[index].keys.uses.first == .inspect }

    func reach(_ index: Int, _ arguments: Arguments) -> CommandReach {
        CommandReach(index, arguments, queue: session.transaction.queue, shared.table)
    }

    // MARK: Forgetting

    /// Forgets the failures that no longer concern any write.
    ///
    /// Call it before replies are sent, so that a write with which the client reacts to an error is not refused.
    @inline(never)
    func review() {
        judgeWaitingCommands()
        // The commands of an open transaction are judged at its EXEC.
        let (handled, head) = (session.transaction.isOpen ? nil : session.reader.handledBytes, session.replies.head)
        // The errors count as sent from now on, so they must not wait for the client's messages.
        session.replies.liftHold()
        if session.backlog.isWritable {
            var failed = exchange(&state.failed, with: FailedCommands())
            failed.noteSent(before: head, arrived: arrivedBytes)
            if let handled { failed.forget(knownAt: handled) }
            state.failed = failed
        }
        state.failed.endTurn()
        if !state.stopped.isEmpty, let handled, handled >= min(state.stopped.end, arrivedBytes) {
            state.stopped = StoppedSlots()
        }
        if session.ledger.mayStopWrites { session.ledger.forgetFailures(before: head) }
        state.isActive = !state.failed.isEmpty || !state.stopped.isEmpty || session.ledger.mayStopWrites
    }

    /// The input that has reached this host; TLS makes it an overestimate, which a later review corrects.
    private var arrivedBytes: Int { session.reader.receivedBytes + (session.transport?.pendingInputBytes ?? 0) }

    /// Ends the refusals at the first command that may be the client's reaction to the errors.
    ///
    /// `offset` counts from the start of the connection's input.
    @inline(never)
    func noteCommand(at offset: Int) {
        judgeWaitingCommands()
        guard !session.transaction.isOpen else { return }
        state.failed.forget(knownAt: offset)
        state.offset = offset
    }

    // MARK: Writes

    /// Answers a write that the order of the connection would let run now, and returns true, if it must not run.
    @inline(never)
    func refuses(_ index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        guard entry.flags.contains(.write), entry.accepts(argumentCount: arguments.count),
            !session.transaction.isOpen || (entry.flags.contains(.transaction) && !session.transaction.onlyReads),
            entry.collectionCommand?.changesNothing(count: arguments.count - 1, { arguments[$0 + 1] }) != true,
            case let write = reach(index, arguments), !write.isEmpty,
            let (error, isBehindRead) = state.failed.stop(write, numbered: .max) ?? stop(behindStoppedWrite: write)
        else { return false }
        noteStopped(write, error)
        let line = count(error, isBehindRead: isBehindRead)
        session.dispatcher.rejectOrAbort(index, line)
        // KV.SESSION DO … EXEC also ends its transaction.
        if session.transaction.isOpen { session.transaction.reset() }
        return true
    }

    /// Marks the waiting writes that the latest failures have stopped.
    func judgeWaitingCommands() {
        guard exchange(&state.hasUnjudgedCommands, with: false) else { return }
        for command in session.sequencer.waiting where !command.isAnswered {
            guard command.refusal == nil, session.replies.mayWrite(command.number),
                let line = stop(command.reach, numbered: command.number)
            else { continue }
            command.refuse(with: line)
        }
        if let (number, reach) = session.pipeline.unstartedWrite, let line = stop(reach, numbered: number) {
            session.pipeline.refuseLoneCommand(with: line)
        }
    }

    private func stop(_ write: CommandReach, numbered number: UInt64) -> String? {
        guard let (error, isBehindRead) = state.failed.stop(write, numbered: number) else { return nil }
        noteStopped(write, error)
        return count(error, isBehindRead: isBehindRead)
    }

    /// Counts a stopped write, and returns its error line.
    private func count(_ error: ServiceError, isBehindRead: Bool) -> String {
        (isBehindRead ? shared.stoppedWrites.behindRead : shared.stoppedWrites.behindWrite).add()
        return error.respLine
    }

    /// If the node never catches up with a client, the refusals would never end, so it closes the connection instead.
    private func stop(behindStoppedWrite write: CommandReach) -> (error: ServiceError, isBehindRead: Bool)? {
        guard let error = state.stopped.stop(write, at: state.offset) else { return nil }
        let now = loop.eventLoop.now
        if state.stopped.noteProlongation(at: now) > Self.prolongationMax {
            shared.logger.warning(
                "client disconnected: it kept sending writes to the keys of a refused write",
                metadata: .keys([.client: "\(info.id)", .address: info.remoteAddress])
            )
            session.closeAfterError()
        }
        return (error, false)
    }

    private func noteStopped(_ write: CommandReach, _ error: ServiceError) {
        let arrived = arrivedBytes
        state.stopped.add(write, error, arrived: arrived)
        state.isActive = true
    }

    /// Answers a write that was refused while it waited in the `Sequencer`.
    func refuse(_ command: WaitingCommand, with line: String) {
        let index = Int(session.replies[command.number].command)
        let shown = shared.table.isExec(index) ? RESPError.discarding(becauseOf: line).text : line
        shared.oversight.extraCalls.noteRejection(of: index)
        session.pipeline.withdraw(command)
        session.replies.finishHere(command.number, .failed) { output, _ in output.writeError(shown) }
    }
}
