import KVAccess
import KVBase
import KVListening
import KVRequests
import KVService
import Synchronization

/// A command that starts when all earlier requests are answered; later commands wait for its answer.
struct LoneCommand {
    let sequence: UInt64
    /// The closure that starts the command; nil once the command has started.
    var start: (() -> Void)?
    var reach: CommandReach?
    /// Whether the command only changes subscriptions, in which case further such commands need not wait.
    var isSubscription = false
}

/// Batches a client's requests, counts those in flight, and keeps them in order.
///
/// At any time, a connection has only one of these in flight: one batch of reads, any number of writes, one step of the
/// `Sequencer`, or one `LoneCommand`. The node keeps the first two in order. A read is in flight until the last part of
/// its reply is written.
struct Pipeline: SessionPart {
    final class State {
        fileprivate var batch = RequestBatch()
        fileprivate var window: PipelineWindow
        /// The number of unanswered requests to the service; one command can make many requests.
        fileprivate var requestsInFlight = 0
        /// Unanswered reads and writes of submitted batches.
        fileprivate var submitted = (reads: 0, writes: 0)
        fileprivate var batched = (reads: 0, writes: 0)
        fileprivate var sendsMuch = false
        /// Whether the current command has made requests that must not be in flight together with the earlier ones.
        fileprivate var isOutOfTurn = false
        fileprivate var loneCommand: LoneCommand?
        fileprivate var uncertain = UncertainWrites()

        init(_ shared: RESPShared) {
            window = PipelineWindow(shared.pipelineBytes)
            batch.redirects = shared.settings.isRedirecting
            batch.strings = shared.service.stringPolicy
        }
    }

    let session: RedisSession
    private var state: State { session.pipelineState }

    /// The requests that have not been submitted yet; each belongs to a reply slot.
    var batch: RequestBatch {
        get { state.batch }
        nonmutating _modify { yield &state.batch }
    }

    /// Whether the last batch was large.
    var sendsMuch: Bool { state.sendsMuch }
    var hasWritesInFlight: Bool { state.submitted.writes + state.batched.writes > 0 }
    var hasReadsInFlight: Bool { state.submitted.reads + state.batched.reads > 0 }
    /// Whether any earlier command has yet to take effect.
    var isBusy: Bool { hasReadsInFlight || hasWritesInFlight || session.sequencer.isActive }

    /// Whether an unanswered command may still need the session to take effect.
    var hasUnfinishedEffects: Bool {
        if hasWritesInFlight || session.sequencer.isActive { return true }
        guard holdsCommands, let lone = state.loneCommand, session.blocking.blockedSequence == nil else { return false }
        let (command, entries) = (Int(session.replies[lone.sequence].command), shared.table.entries)
        return command < entries.count && !entries[command].flags.contains(.readOnly) && !lone.isSubscription
    }

    /// Whether all unanswered commands are short writes that have been submitted.
    var hasOnlyPlainWrites: Bool {
        state.uncertain.forget(before: session.replies.head)
        return !hasReadsInFlight && !session.sequencer.isActive && !holdsCommands && state.batch.items.isEmpty
            && state.uncertain.isEmpty && !state.sendsMuch
    }

    /// Whether no request is counted as unanswered.
    var isAtRest: Bool { state.requestsInFlight == 0 && !isBusy }

    /// Whether enough requests were answered for a paused client to continue.
    var mayResume: Bool { state.requestsInFlight <= countMax / 2 || session.replies.isEmpty }
    private var countMax: Int { shared.requestsInFlightMax.load(ordering: .relaxed) }

    /// Whether the limits allow another command.
    ///
    /// This grows the pipeline window if needed, unless no input is left.
    @inline(__always)
    func hasRoom(isAtEnd: Bool) -> Bool {
        let countMax = countMax
        return Limit.requestsInFlight.hasRoom(at: state.requestsInFlight, under: countMax)
            && session.replies.count < countMax
            && (session.replies.count < state.window.count || isAtEnd || state.window.widen())
            && Limit.turnOutputBytes.hasRoom(at: session.replies.outputBytes, under: shared.settings.turnOutputBytesMax)
            && session.replies.stashedBytes <= shared.settings.unreadBytesMax
    }

    @inline(__always)
    func submitIfFull() {
        if !Limit.batchRequests.hasRoom(at: state.batch.items.count, under: shared.settings.batchRequestsMax)
            || !Limit.batchBytes.hasRoom(at: state.batch.bytes.count, under: shared.settings.batchBytesMax)
        {
            submitBatch()
        }
    }

    func countBatched(_ count: Int, _ access: PendingReply.Access) {
        state.requestsInFlight += count
        if access == .write {
            state.isOutOfTurn = hasReadsInFlight || session.sequencer.isActive
            state.batched.writes += count
        } else {
            state.isOutOfTurn = hasWritesInFlight || state.submitted.reads > 0 || session.sequencer.isActive
            state.batched.reads += count
        }
    }

    /// Hands the requests of the command that has just run to the `Sequencer`, if they must wait for earlier ones.
    @inline(__always)
    func endCommand() {
        if state.isOutOfTurn {
            deferLast(isAlone: false)
        } else if state.batched.writes > 0, !state.uncertain.isEmpty || UncertainWrites.hasLast(of: &state.batch) {
            holdLastIfDependent()
        }
    }

    /// Keeps the batch's last write from being logged while an earlier write to its slot may still meet a limit.
    @inline(never)
    private func holdLastIfDependent() {
        guard let number = state.batch.items.last.map({ $0.tag >> 20 }), number + 1 == session.replies.tail else {
            return
        }
        let items = state.batch.items.reversed().prefix { $0.tag >> 20 == number }
        state.uncertain.forget(before: session.replies.head)
        guard !state.uncertain.precede(items, numbered: number, head: session.replies.head) else {
            return deferLast(isAlone: false)
        }
        if UncertainWrites.hasLast(of: &state.batch) { state.uncertain.add(items, numbered: number) }
    }

    /// The slots of an unanswered command; nil if it sends its requests by itself.
    func reach(of sequence: UInt64) -> CommandReach? {
        if state.loneCommand?.sequence == sequence, let reach = state.loneCommand?.reach { return reach }
        return session.sequencer.command(numbered: sequence)?.reach ?? session.ledger.reach(of: sequence)
    }

    /// Frees the memory of a long pipeline if the client is idle and memory is scarce.
    func shrinkIfIdle() {
        guard session.replies.isEmpty, state.window.narrow() else { return }
        session.replies.freeBuffers()
        session.ledger.freeBuffers()
    }

    func discardRequests() {
        state.batch.removeAll()
        state.loneCommand = nil
    }

    /// Adds the batch to the requests that the loop submits at the end of its turn.
    ///
    /// Replies may arrive before this returns.
    func submitBatch() {
        guard !state.batch.items.isEmpty else { return session.sequencer.isActive ? session.sequencer.advance() : () }
        assert(state.batched.reads == 0 || !hasWritesInFlight, "invariant 2 of RedisSession")
        session.ledger.record(state.batch.items, head: session.replies.head)
        state.submitted.reads += state.batched.reads
        state.submitted.writes += state.batched.writes
        state.batched = (0, 0)
        state.sendsMuch = state.batch.bytes.count > RedisSession.keptBytesMax
        submitAndEmpty(&state.batch)
    }

    /// Submits the batch, and then writes whose replies nobody awaits.
    func submit(unanswered writes: RequestBatch) {
        submitBatch()
        service.submit(writes, to: session) { loop.submit($0, from: session) }
    }

    /// The batch is `inout`, so that the compiler need not retain its arrays.
    @inline(never)
    private func submitAndEmpty(_ batch: inout RequestBatch) {
        service.submit(batch, to: session) { loop.submit($0, from: session) }
        batch.removeAll(keepingAtMost: RedisSession.keptBytesMax)
    }

    // MARK: Lone commands

    // Blocking commands run alone, and so do all that answer through `expectCustom`.

    /// Whether new commands must wait for an unanswered `LoneCommand`.
    @inline(__always)
    var holdsCommands: Bool {
        guard let sequence = state.loneCommand?.sequence else { return false }
        return session.replies.contains(sequence)
    }

    /// Makes later commands wait until the command `sequence` is answered.
    func holdCommands(until sequence: UInt64) {
        let (command, entries) = (Int(session.dispatcher.current.command), shared.table.entries)
        let isSubscription = command < entries.count && entries[command].order == .subscription
        state.loneCommand = LoneCommand(sequence: sequence, isSubscription: isSubscription)
    }

    func releaseLaterCommands() { state.loneCommand = nil }

    /// Calls `start` once all commands before `sequence` have been answered, unless the `WriteGuard` stops the command.
    func runAlone(_ sequence: UInt64, on reach: CommandReach, _ start: @escaping () -> Void) {
        submitBatch()
        state.loneCommand = LoneCommand(sequence: sequence, start: start, reach: reach)
        startLoneCommand()
        // Break a retain cycle: the `start` closure retains the session, and a closed session never runs the closure.
        if session.isClosed { state.loneCommand = nil }
    }

    /// The lone command, if it may write and still waits for earlier ones.
    var unstartedWrite: (number: UInt64, reach: CommandReach)? {
        guard let command = state.loneCommand, command.start != nil, let reach = command.reach,
            session.replies.mayWrite(command.sequence)
        else { return nil }
        return (command.sequence, reach)
    }

    func refuseLoneCommand(with line: String) {
        guard let sequence = state.loneCommand.take()?.sequence else { return }
        session.blocking.leave(sequence)
        shared.oversight.extraCalls.noteRejection(of: Int(session.replies[sequence].command))
        session.replies.finishHere(sequence, .failed) { output, _ in output.writeError(line) }
    }

    func startLoneCommand() {
        guard state.loneCommand?.sequence == session.replies.head, let start = state.loneCommand?.start.take() else {
            return
        }
        start()
    }

    // MARK: Waiting commands

    /// Takes the last command's requests out of the batch, because the node would not keep them in order with others.
    func sendLastAlone() { deferLast(isAlone: true) }

    @inline(never)
    private func deferLast(isAlone: Bool) {
        state.isOutOfTurn = false
        if !state.batch.items.isEmpty { enqueue(takeLastCommand(isAlone: isAlone)) }
    }

    /// Reserves the reply slot of a command that makes no request in the batch, and hands it to the `Sequencer`.
    @discardableResult
    func enqueue(byteCount: Int, _ work: (_ number: UInt64) -> WaitingCommand.Work) -> WaitingCommand {
        state.requestsInFlight += 1
        let number = session.replies.takeSlot(.custom, .none)
        let command = WaitingCommand(number, work(number), byteCount: byteCount)
        enqueue(command)
        return command
    }

    /// A short batch moves to the `Sequencer` too, so that it can share a commit with the command behind it.
    private func enqueue(_ command: WaitingCommand) {
        if !state.batch.items.isEmpty {
            if state.submitted.reads + state.submitted.writes == 0, Limit.sequencedRun.admits(state.batch.items.count),
                hasRoom(forWaitingBytes: state.batch.bytes.count)
            {
                var earlier: [WaitingCommand] = []
                while !state.batch.items.isEmpty { earlier.append(takeLastCommand(isAlone: false)) }
                for command in earlier.reversed() { session.sequencer.add(command) }
            } else {
                submitBatch()
            }
        }
        state.batch.removeAll(keepingAtMost: RedisSession.keptBytesMax)
        session.sequencer.add(command)
    }

    private func takeLastCommand(isAlone: Bool) -> WaitingCommand {
        let last = state.batch.items.count - 1
        let number = state.batch.items[last].tag >> 20
        let count = last - (state.batch.items.lastIndex { $0.tag >> 20 != number } ?? -1)
        let mayMeetLimit = state.batch.items[last].isWrite && UncertainWrites.hasLast(of: &state.batch)
        let (requests, isWrite) = (state.batch.takeLast(count), session.replies[number].access == .write)
        if isWrite { state.batched.writes -= count } else { state.batched.reads -= count }
        let kind: SequencePlan.Kind = isAlone ? .alone : isWrite ? .write : .read
        let command = WaitingCommand(number, .requests(requests, kind), byteCount: requests.bytes.count)
        if session.uploads.areHeld { command.mayJoin = false }
        command.mayMeetLimit = mayMeetLimit
        return command
    }

    /// The pipeline window has reserved the memory for waiting commands.
    private func hasRoom(forWaitingBytes count: Int) -> Bool {
        let bytes = session.sequencer.byteCount + count
        return Limit.waitingCommandBytes.admits(bytes) && bytes / ReplyBudget.chargedBytesMin < state.window.count
    }

    /// Submits the reads, or the writes, of commands whose turn has come.
    ///
    /// It stops before a write that depends on the outcome of an earlier one, and tells `willSubmit` how many it has taken.
    func submit(_ commands: ArraySlice<WaitingCommand>, willSubmit: (Int) -> Void) {
        var taken = 0
        state.uncertain = UncertainWrites()
        for command in commands {
            guard case .requests(let requests, let kind) = command.work else { preconditionFailure("no requests") }
            if state.uncertain.precede(requests.items, numbered: command.number, head: 0) { break }
            if command.mayMeetLimit { state.uncertain.add(requests.items, numbered: command.number) }
            let count = requests.items.count
            if kind == .write { state.batched.writes += count } else { state.batched.reads += count }
            state.batch.append(contentsOf: requests)
            taken += 1
        }
        willSubmit(taken)
        submitBatch()
    }

    /// Counts the requests of a waiting command as submitted, so that their replies can arrive.
    func countSubmitted(_ requests: RequestBatch, of number: UInt64) {
        let (count, isWrite) = (requests.items.count, session.replies[number].access == .write)
        if isWrite { state.submitted.writes += count } else { state.submitted.reads += count }
    }

    /// Prepares a waiting command for a single reply instead of those to its requests.
    func withdraw(_ command: WaitingCommand) {
        if case .requests(let requests, _) = command.work { state.requestsInFlight -= requests.items.count - 1 }
        session.replies[command.number].access = .none
    }

    // MARK: Order

    /// Whether a command's handler may run now; if its effects would overtake earlier ones, they wait in the `Sequencer`.
    func isTurn(of index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        var order = entry.order
        if order == .byArguments { order = shared.table.commands[index].orderOfCall?(arguments) ?? .alone }
        if holdsCommands, order != .subscription || state.loneCommand?.isSubscription == false { return false }
        switch order {
        case .local: return true
        // Inside MULTI, a command that cannot be dispatched early waits before it is queued.
        case .alone, .subscription, .byArguments:
            return !isBusy || mayDispatchEarly(entry, arguments)
        case .read, .write: break
        }
        if session.transaction.isOpen {
            guard entry.flags.contains(.transaction) else { return true }
            if isExec(entry, arguments), !session.transaction.isReadyForExec() { return false }
            if session.transaction.onlyReads { order = .read }
        }
        // `SlicedKeys` needs the connection to itself.
        if arguments.count > Limit.stepKeys.builtIn, isBusy { return false }
        guard order == .read else {
            let isEarly = hasReadsInFlight || session.sequencer.isActive
            return !isEarly || mayDispatchEarly(entry, arguments)
        }
        if hasWritesInFlight || session.sequencer.isActive { return mayDispatchEarly(entry, arguments) }
        if state.submitted.reads > 0 { return false }
        // The router divides a long read in slices only if it is a batch of its own.
        if arguments.count > Limit.directViewKeys.builtIn, state.batched.reads > 0 { return false }
        return !entry.flags.contains(.mayBeLong) || session.replies.hasRoomForLongReply
    }

    private func isExec(_ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        entry.flags.isSuperset(of: [.transaction, .write]) && arguments.count == 1
    }

    @inline(never)
    private func mayDispatchEarly(_ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        let isExec = self.isExec(entry, arguments)
        guard entry.mayBeDispatchedEarly || isExec, !session.uploads.areHeld else { return false }
        // A client's own messages precede later replies.
        if session.subscriber.isListening, entry.flags.contains(.publishes) { return false }
        let bytes = isExec ? session.transaction.byteCount : arguments.ranges.reduce(0) { $0 + $1.count }
        return hasRoom(forWaitingBytes: bytes)
    }

    // MARK: Requests outside the batch

    /// Reserves a slot for a reply that `finish` will write, and makes later commands wait for that reply.
    func expectCustom() -> UInt64 {
        state.requestsInFlight += 1
        let sequence = session.replies.takeSlot(.custom, .none)
        holdCommands(until: sequence)
        return sequence
    }

    /// Lets a slot from `expectCustom` take the replies to the batch's last requests instead.
    func reuse(
        _ sequence: UInt64,
        as shape: ReplyShape,
        _ access: PendingReply.Access,
        requestCount: Int,
        _ detail: Aggregate
    ) {
        state.requestsInFlight -= 1
        countBatched(requestCount, access)
        session.replies[sequence].shape = shape
        session.replies[sequence].access = access
        session.replies[aggregateOf: sequence] = detail
    }

    /// Counts a reply that comes in parts as a read in flight, so that later writes wait for its last part.
    func beginLongReply() { state.submitted.reads += 1 }

    func endLongReply() { state.submitted.reads -= 1 }

    func countAnswered(_ access: PendingReply.Access) {
        state.requestsInFlight -= 1
        switch access {
        case .none: break
        case .read: state.submitted.reads -= 1
        case .write: state.submitted.writes -= 1
        }
        assert(
            min(state.requestsInFlight, state.submitted.reads, state.submitted.writes) >= 0,
            "invariant 4 of RedisSession"
        )
    }

    /// Sends a batch, and calls `next` with all replies or the first failure in a later turn of the event loop.
    func gather(
        _ batch: borrowing RequestBatch,
        from service: any KeyValueService,
        _ next: @escaping @Sendable (Result<[OwnedReply], ServiceError>) -> Void
    ) {
        let sink = GatheringSink(count: batch.items.count, writers: session.tracking.tracker?.writers) {
            [shared, eventLoop = loop.eventLoop] results in
            let replies = Result { () throws(ServiceError) in
                try results.map { one throws(ServiceError) in try one.get() }
            }
            let charge = shared.settings.replies?.charge(for: (try? replies.get()) ?? [])
            // Call `next` in a later task, because retries would recurse if the service answers synchronously.
            eventLoop.executeFairly { withExtendedLifetime(charge) { next(replies) } }
        }
        service.submit(batch, to: sink)
    }
}
