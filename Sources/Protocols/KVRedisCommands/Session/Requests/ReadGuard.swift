import KVBase
import KVRequests
import KVTelemetry

/// Keeps a pipelined write from removing a value that an earlier read has not delivered.
///
/// The `Pipeline` makes writes wait for earlier reads. This part covers the remaining case: a read that has failed.
struct ReadGuard: SessionPart {
    struct State {
        /// Whether there are failed reads; ordinary commands check nothing else.
        fileprivate var isActive = false
        /// The last batch of reads, which tells the slots of a read that fails.
        fileprivate var submitted: [RequestBatch.Item] = []
        fileprivate var failed: FailedReads?
    }

    /// The failed reads, until all commands that the client sent without knowing of them have been handled.
    fileprivate final class FailedReads {
        /// The last read that the service has failed.
        var last: UInt64?
        /// All errors are written once the commands before this sequence number are answered.
        var end: UInt64 = 0
        /// Nil stands for all slots.
        var slots: Set<Slot>? = []
        var areRetryable = true
        /// How many bytes of input had reached this host when the last error was sent.
        var inputEnd = Int.max
    }

    let session: RedisSession
    private var failed: FailedReads? { session.readGuardState.failed }

    @inline(__always)
    var isActive: Bool { session.readGuardState.isActive }

    // MARK: Reads

    func noteSubmitted(reads: [RequestBatch.Item]) {
        // Most clients send one read at a time, and overwriting it is much cheaper than refilling the array.
        guard reads.count != 1 || session.readGuardState.submitted.count != 1 else {
            session.readGuardState.submitted[0] = reads[0]
            return
        }
        session.readGuardState.submitted.removeAll(keepingCapacity: true)
        if Limit.guardedKeys.admits(reads.count) { session.readGuardState.submitted.append(contentsOf: reads) }
    }

    func freeBuffers() { session.readGuardState.submitted = [] }

    /// Notes the error of a command that only reads.
    ///
    /// An error that Redis would also give stops no write.
    @inline(never)
    func noteFailure(of sequence: UInt64, _ error: ServiceError) {
        guard !error.isCommandsOwn, error.code != .moved, error.code != .unauthenticated,
            !session.hasClientLeft, session.replies.contains(sequence), case let reply = session.replies[sequence],
            !reply.isSilent, !onlyInspects(Int(reply.command))
        else { return }
        let reads = failedReads(before: sequence + 1, isRetryable: error.isRetryable)
        let isKnown = reads.last == sequence
        reads.last = sequence
        guard !isKnown else { return }
        if reads.slots != nil {
            let slots = session.readGuardState.submitted.filter { $0.tag >> 20 == sequence }.map { $0.slot }
            if slots.isEmpty { reads.slots = nil } else { reads.slots?.formUnion(slots) }
        }
        for command in session.sequencer.waiting where command.number > sequence && !command.isAnswered {
            guard command.refusal == nil, command.mayWrite(in: session), refuses(command.reach) else { continue }
            command.refuse(with: refusalLine)
        }
    }

    /// Notes a command that has met a limit before it made any request.
    @inline(never)
    func noteRefusal(of index: Int, _ arguments: Arguments) {
        guard session.table.entries[index].flags.contains(.readOnly), !session.dispatcher.isSilent,
            !onlyInspects(index)
        else { return }
        var slots: [Slot] = []
        // A key that is too long cannot be removed either.
        _ = visitOwnKeys(index, arguments) { if shared.limits.allows(key: $0) { slots.append(Slot(key: $0)) } }
        guard !slots.isEmpty else { return }
        let reads = failedReads(before: session.replies.tail, isRetryable: false)
        reads.slots?.formUnion(slots)
    }

    /// Notes a transaction that has met a limit before it made any request.
    func noteRefusal(of queue: CommandQueue) {
        guard queue.onlyReads else { return }
        for queued in queue.commands { queued.withArguments { noteRefusal(of: queued.index, $0) } }
    }

    private func failedReads(before end: UInt64, isRetryable: Bool) -> FailedReads {
        let reads = failed ?? FailedReads()
        (session.readGuardState.failed, session.readGuardState.isActive) = (reads, true)
        (reads.end, reads.inputEnd) = (max(reads.end, end), .max)
        reads.areRetryable = reads.areRetryable && isRetryable
        return reads
    }

    /// Forgets the reads that no longer concern any write.
    ///
    /// Call it before replies are sent, so that a write with which the client reacts to an error is not refused.
    @inline(never)
    func review() {
        if let failed, failed.end <= session.replies.head, session.backlog.isWritable {
            // TLS makes the pending bytes an overestimate, which a later review corrects.
            let arrived = session.reader.receivedBytes + (session.transport?.pendingInputBytes ?? 0)
            failed.inputEnd = min(failed.inputEnd, arrived)
            if session.reader.hasHandled(bytes: failed.inputEnd) { session.readGuardState.failed = nil }
        }
        session.readGuardState.isActive = failed != nil
    }

    /// Ends the refusals at the first command that may be the client's reaction to the errors.
    ///
    /// `offset` counts from the start of the connection's input.
    @inline(never)
    func noteCommand(at offset: Int) {
        guard let failed, offset >= failed.inputEnd, !session.transaction.isOpen else { return }
        session.readGuardState.failed = nil
    }

    // MARK: Writes

    /// Decides about a command that the order of the connection would let run now.
    @inline(never)
    func turn(of index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) -> Pipeline.Turn {
        guard entry.flags.contains(.write), entry.accepts(argumentCount: arguments.count),
            !session.transaction.isOpen || entry.flags.contains(.transaction),
            entry.collectionCommand?.changesNothing(count: arguments.count - 1, { arguments[$0 + 1] }) != true
        else { return .now }
        var slots: [Slot] = []
        let namesAll = visitKeys(index, arguments) { slots.append(Slot(key: $0)) }
        return refuses(CommandReach(slots: slots, namesAll: namesAll)) ? .refused : .now
    }

    private func refuses(_ write: CommandReach) -> Bool {
        guard let failed, !write.namesAll || write.slots.contains(where: { failed.slots?.contains($0) ?? true }) else {
            return false
        }
        // Later writes may rely on this one, as a DEL relies on the COPY before it.
        failed.slots?.formUnion(write.slots)
        return true
    }

    private var refusalLine: String {
        "\(failed?.areRetryable == true ? "TRYAGAIN" : "ERR") the write was not run, because an earlier read of"
            + " this pipeline failed; handle that error, and then send the write again"
    }

    /// Answers a write that was refused while it waited in the `Sequencer`.
    func refuse(_ command: WaitingCommand, with line: String) {
        shared.writesBehindFailedReads.add()
        let index = Int(session.replies[command.number].command)
        let shown = shared.table.commands[index].name == "exec" ? RESPError.discarding(becauseOf: line).text : line
        shared.oversight.extraCalls.noteRejection(of: index)
        session.pipeline.withdraw(command)
        session.replies.finishHere(command.number, .failed) { output, _ in output.writeError(shown) }
    }

    /// Answers a write whose turn is `refused`.
    @inline(never)
    func refuse(_ index: Int) {
        shared.writesBehindFailedReads.add()
        session.dispatcher.rejectOrAbort(index, refusalLine)
        // KV.SESSION DO … EXEC also ends its transaction.
        if session.transaction.isOpen { session.transaction.reset() }
    }

    // MARK: Keys

    /// Whether the command returns nothing of a value, as EXISTS does.
    private func onlyInspects(_ index: Int) -> Bool { shared.table.commands[index].keys.uses.first == .inspect }

    /// Visits the keys that a command names, and returns false if it may also use others.
    private func visitKeys(_ index: Int, _ arguments: Arguments, _ visit: (UnsafeRawBufferPointer) -> Void) -> Bool {
        guard session.table.entries[index].flags.contains(.transaction) else {
            return visitOwnKeys(index, arguments, visit)
        }
        // The command is EXEC or KV.SESSION.
        var namesAll = true
        if let queue = session.transaction.queue {
            for queued in queue.commands {
                queued.withArguments { if !visitOwnKeys(queued.index, $0, visit) { namesAll = false } }
            }
        } else if arguments.count > 5, let inner = session.table.find(arguments[5]) {
            namesAll = visitOwnKeys(inner, arguments.dropping(5), visit)
        }
        return namesAll
    }

    private func visitOwnKeys(_ index: Int, _ arguments: Arguments, _ visit: (UnsafeRawBufferPointer) -> Void) -> Bool {
        let entry = session.table.entries[index]
        if entry.firstKey == 1, entry.lastKey == 1, arguments.count > 1, !shared.table.commands[index].keys.areMovable {
            visit(arguments[1])
        } else {
            for key in (try? shared.table.commands[index].keyIndices(in: arguments)) ?? [] { visit(arguments[key]) }
        }
        return entry.flags.isDisjoint(with: [.script, .alone])
    }
}
