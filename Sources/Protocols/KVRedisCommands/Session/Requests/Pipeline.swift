import KVAccess
import KVBase
import KVListening
import KVRequests
import KVService
import Synchronization

/// A command that starts when all earlier commands are answered; later commands wait for its answer.
struct LoneCommand {
    let sequence: UInt64
    /// The closure that starts the command; nil once the command has started.
    var start: (() -> Void)?
}

/// Batches a client's requests, counts those in flight, and keeps them in order.
///
/// Each command sees the effects of the client's earlier commands and of no later one. Batches may overtake each other
/// in the node. A read therefore waits for the writes of earlier batches, and a write waits for the reads of earlier
/// batches.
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
        fileprivate var loneCommand: LoneCommand?
        /// The number of commands that wait in `DividedChains`.
        fileprivate var refusedChainCount = 0

        init(_ shared: RESPShared) {
            window = PipelineWindow(shared.pipelineBytes)
            batch.redirects = shared.settings.isRedirecting
        }
    }

    let session: RedisSession
    private var state: State { session.pipelineState }

    /// Batches with more requests than this are not searched for conflicts with a new command.
    private static let lookedAtMax = 512

    /// The requests that have not been submitted yet.
    var batch: RequestBatch {
        get { state.batch }
        nonmutating _modify { yield &state.batch }
    }

    /// Whether the last batch was large.
    var sendsMuch: Bool { state.sendsMuch }
    var hasWritesInFlight: Bool { state.submitted.writes + state.batched.writes > 0 }
    /// Whether enough requests were answered for a paused client to continue.
    var mayResume: Bool { state.requestsInFlight <= countMax / 2 || session.replies.isEmpty }
    private var countMax: Int { shared.requestsInFlightMax.load(ordering: .relaxed) }

    /// Whether the limits allow another command.
    ///
    /// This grows the pipeline window if needed, unless no input is left.
    @inline(__always)
    func hasRoom(isAtEnd: Bool) -> Bool {
        let countMax = countMax
        return state.requestsInFlight < countMax && session.replies.count < countMax
            && (session.replies.count < state.window.count || isAtEnd || state.window.widen())
            && session.replies.outputBytes < shared.settings.turnOutputBytesMax
            && session.replies.stashedBytes <= shared.settings.unreadBytesMax
    }

    @inline(__always)
    func submitIfFull() {
        if state.batch.items.count >= shared.settings.batchRequestsMax
            || state.batch.bytes.count >= shared.settings.batchBytesMax
        {
            submitBatch()
        }
    }

    func countBatched(_ count: Int, _ access: PendingReply.Access) {
        state.requestsInFlight += count
        if access == .write { state.batched.writes += count } else { state.batched.reads += count }
    }

    /// Frees the memory of a long pipeline if the client is idle and memory is scarce.
    func shrinkIfIdle() { if session.replies.isEmpty, state.window.narrow() { session.replies.freeBuffers() } }

    func discardRequests() {
        state.batch.removeAll()
        state.loneCommand = nil
    }

    /// Submits the batch to the service.
    ///
    /// Replies may arrive before this returns.
    func submitBatch() {
        guard !state.batch.items.isEmpty else { return }
        state.submitted.reads += state.batched.reads
        state.submitted.writes += state.batched.writes
        state.batched = (0, 0)
        state.sendsMuch = state.batch.bytes.count > RedisSession.keptBytesMax
        service.submit(state.batch, to: session)
        state.batch.removeAll(keepingAtMost: RedisSession.keptBytesMax)
    }

    // MARK: Lone commands

    // Two kinds of command run alone: blocking commands, and commands for the leader executor or the coordinator. The
    // node does not keep such commands in order with other writes, or with each other.

    /// Whether new commands must wait for an unanswered `LoneCommand`.
    @inline(__always)
    var isTakenByLoneCommand: Bool { state.loneCommand.map { session.replies.contains($0.sequence) } ?? false }

    /// Calls `start` once all commands before `sequence` have been answered.
    func runAlone(_ sequence: UInt64, _ start: @escaping () -> Void) {
        submitBatch()
        state.loneCommand = LoneCommand(sequence: sequence, start: start)
        startLoneCommand()
        // Break a retain cycle: the `start` closure retains the session, and a closed session never runs the closure.
        if session.isClosed { state.loneCommand = nil }
    }

    func startLoneCommand() {
        if state.refusedChainCount > 0 { resolveRefusedChains() }
        guard state.loneCommand?.sequence == session.replies.head, let start = state.loneCommand?.start.take() else {
            return
        }
        start()
    }

    func sendLastAlone() {
        let lone = state.batch.takeLast()
        let sequence = lone.items[0].tag >> 20
        if session.replies[sequence].access == .write {
            (state.batched.writes, state.submitted.writes) = (state.batched.writes - 1, state.submitted.writes + 1)
        } else {
            (state.batched.reads, state.submitted.reads) = (state.batched.reads - 1, state.submitted.reads + 1)
        }
        runAlone(sequence) { service.submit(lone, to: session) }
    }

    /// Counts a refused chain as one write in flight, and holds back new commands until it is answered.
    func noteRefusedChain() {
        state.refusedChainCount += 1
        state.requestsInFlight += 1
        state.submitted.writes += 1
        if !isTakenByLoneCommand { state.loneCommand = LoneCommand(sequence: session.replies.tail - 1) }
    }

    private func resolveRefusedChains() {
        let end = state.loneCommand.flatMap { $0.start == nil ? nil : $0.sequence } ?? session.replies.tail
        while DividedChains(session: session).resolveOldest(submittedBefore: end) { state.refusedChainCount -= 1 }
    }

    // MARK: Order

    /// When a command may run.
    enum Turn {
        case now
        /// The command must wait until earlier commands are answered, because the service does not order concurrent
        /// reads and writes.
        case later
        /// The read can run now, but must go through the log so that it is ordered after an earlier write.
        case behindWrite
    }

    /// Decides when a command may run, so that the command does not overtake an earlier one.
    func turn(of entry: CommandTable.Entry, _ arguments: Arguments) -> Turn {
        if entry.flags.contains(.waitsForWatch), session.transaction.isAskingVersions { return .later }
        if entry.flags.contains(.mayBeLong), !session.replies.hasRoomForLongReply { return .later }
        // A read-only EXEC does not have to wait. If writes precede the EXEC, it is sent through the log, which
        // guarantees that it runs after those writes.
        if entry.flags.isSuperset(of: [.write, .transaction]), session.transaction.queue?.onlyReads == true {
            return .now
        }
        if entry.flags.contains(.readOnly) || entry.flags.contains(.mayOnlyRead) {
            if state.submitted.writes > 0 { return .later }
            if state.batched.writes > 0 {
                if entry.flags.contains(.waitsForWrites) { return .later }
                if meets(writes: true, entry, arguments) { return follows(entry, arguments) ? .behindWrite : .later }
            }
        }
        guard entry.flags.contains(.write) else { return .now }
        // FLUSHALL, FLUSHDB and KV.SESSION CLOSE bypass the batch. They must wait for the writes in flight, or they
        // could overtake a write that is waiting for memory.
        let bypasses =
            entry.flags.contains(.alone)
            || (entry.flags.contains(.transaction) && arguments.count == 3 && arguments.matches(1, "CLOSE"))
        if bypasses, session.replies.charges != nil, hasWritesInFlight { return .later }
        return state.submitted.reads > 0 || (state.batched.reads > 0 && meets(writes: false, entry, arguments))
            ? .later : .now
    }

    /// Whether any of the command's keys is in the same slot as a batched write (or a batched read, if `writes` is
    /// false).
    ///
    /// Also true if the command has no keys, or if the check would take too long.
    private func meets(writes: Bool, _ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        guard entry.firstKey > 0, state.batch.items.count <= Self.lookedAtMax, arguments.count <= 64 else {
            return true
        }
        let last =
            entry.lastKey < 0 ? arguments.count + Int(entry.lastKey) : min(Int(entry.lastKey), arguments.count - 1)
        for index in stride(from: Int(entry.firstKey), through: last, by: max(1, Int(entry.keyStep))) {
            let slot = Slot(key: arguments[index])
            if state.batch.items.contains(where: { $0.isWrite == writes && $0.slot == slot }) { return true }
        }
        return false
    }

    /// Whether the command reads a single key that the current batch also writes.
    ///
    /// Such a read is cheap to send through the log, because no replica has to read the disk for it.
    private func follows(_ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        guard entry.flags.contains(.readOnly), entry.flags.isDisjoint(with: [.alone, .mayBeLong]), entry.firstKey == 1,
            entry.lastKey == 1 || arguments.count == 2, entry.accepts(argumentCount: arguments.count),
            state.batch.items.count <= Self.lookedAtMax,
            // A transaction's reply must have room for a value of the maximum size, plus framing.
            shared.limits.valueBytesMax <= SessionLimits.transactionReplyBytesMax / 2
        else { return false }
        let key = arguments[1]
        let slot = Slot(key: key)
        return state.batch.bytes.withUnsafeBytes { bytes in
            state.batch.items.contains { item in
                guard item.isWrite, item.slot == slot else { return false }
                let start = Int(item.offset)
                let request = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                // This connection encoded the request, so decoding succeeds.
                guard let written = (try? Request(request))?.key else { return false }
                return written.dropFirst(database == .first ? 0 : Database.prefixCount).elementsEqual(key)
            }
        }
    }

    // MARK: Requests outside the batch

    /// Reserves a slot for a reply that `finish` will write.
    ///
    /// If `access` is `.write`, the pending batch is submitted first. Otherwise the caller's write, which goes directly
    /// to the service, would overtake the batch.
    func expectCustom(_ access: PendingReply.Access = .none) -> UInt64 {
        if access == .write { submitBatch() }
        state.requestsInFlight += 1
        switch access {
        case .none: break
        case .read: state.submitted.reads += 1
        case .write: state.submitted.writes += 1
        }
        return session.replies.takeSlot(.custom, access)
    }

    func countAnswered(_ access: PendingReply.Access) {
        state.requestsInFlight -= 1
        switch access {
        case .none: break
        case .read: state.submitted.reads -= 1
        case .write: state.submitted.writes -= 1
        }
    }

    /// Sends a batch, and calls `next` with all replies or the first failure in a later turn of the event loop.
    func gather(
        _ batch: borrowing RequestBatch,
        from service: any KeyValueService,
        bytesMax: Int = .max,
        _ next: @escaping @Sendable (Result<[OwnedReply], ServiceError>) -> Void
    ) {
        let sink = GatheringSink(count: batch.items.count, bytesMax: bytesMax) {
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
