package import KVBase
package import KVRequests
import KVStorage

/// A handler has encoded the request, so decoding fails only at a ceiling of the format.
private let undecodableCommand = ServiceError(
    .tooLarge,
    "a command cannot be logged, so nothing was done: keep each element within \(Limits.valueBytesMax) bytes"
)

/// One client request that runs on overlays: a program, a multi-slot request, or a request too long for one entry.
///
/// Each call of `run` starts a new job, so the requests of a round can share one object.
package final class ExecutorJob<Store: RowStore>: ProgramKeys {
    /// The callbacks to run after the job's writes have been applied.
    package private(set) var afterCommit: [@Sendable () -> Void] = []
    /// The callbacks to run if the coordinator keeps this pass, even if the job has failed.
    private(set) var unlessDiscarded: [@Sendable () -> Void] = []
    /// How many jobs of a sequence have run; nil if the request was not a sequence.
    package private(set) var sequencedCount: Int?
    package var plantedBugs: PlantedBugs = []
    /// Nil at the coordinator, and if no client is blocked.
    package var wakeups: Wakeups<Store>?
    /// Whether a program has asked its caller to send it again.
    private(set) var mustRepeat = false
    // SAFETY: set only while `transact` runs, whose caller keeps the bytes alive.
    package private(set) var transaction: UnsafeRawBufferPointer?
    /// True in a sequence at the coordinator, which holds the locks of all its jobs.
    package private(set) var mustBeBrief = false
    private let trial: GroupTrial<Store>
    let runner: (any ProgramRunner)?
    private let millisecondsAhead: UInt64
    private let shortage: DiskShortage?
    /// The effect of the commands that changed something; nil unless a disk is full.
    private var space: SpaceUse?
    /// Whether a single-slot request can go straight to its overlay: no pass, full disk or shifted time concerns it.
    private let isDirect: Bool

    /// Creates a job; `shortage` is that of the group that logs all its writes.
    package init(
        _ trial: GroupTrial<Store>,
        _ runner: (any ProgramRunner)?,
        millisecondsAhead: UInt64,
        shortage: DiskShortage? = nil
    ) {
        self.shortage = shortage
        isDirect = trial.pass == nil && shortage == nil && millisecondsAhead == 0
        (self.trial, self.runner, self.millisecondsAhead) = (trial, runner, millisecondsAhead)
    }

    var hasFullDisk: Bool { shortage != nil || trial.pass?.work.hasFullParticipant == true }

    /// Runs a request that may be a sequence; `now` returns the monotonic time in nanoseconds.
    package func run(submitted bytes: UnsafeRawBufferPointer, now: () -> UInt64) -> Result<OwnedReply, ServiceError> {
        sequencedCount = nil
        guard bytes.first == Operation.sequence.rawValue,
            case .sequence(let jobs) = try? Request(bytes, from: .logged).body
        else { return run(bytes) }
        mustBeBrief = trial.pass != nil
        defer { mustBeBrief = false }
        var sequence = SequenceRun(self, trial)
        let reply = sequence.run(jobs, now: now)
        (afterCommit, unlessDiscarded) = (sequence.afterCommit, sequence.unlessDiscarded)
        sequencedCount = sequence.count
        return .success(reply)
    }

    /// Runs the request; after a failure, none of its writes remain.
    package func run(_ bytes: UnsafeRawBufferPointer) -> Result<OwnedReply, ServiceError> {
        attempt(bytes, readBytesMax: .max) { _ in true }
    }

    /// Serves the clients that the last job has woken; this overwrites the state that the job has left.
    @inline(__always)
    package func serveBlockedClients() { if !trial.filledKeys.isEmpty { wakeups?.serve(with: self) } }

    /// Runs plain writes as one job, with the outcomes that they would have in the log.
    ///
    /// Returns nil, without an effect, if the writes must be logged as they are.
    package func run(
        joinedWrites writes: [(bytes: UnsafeRawBufferPointer, shard: ShardID, epoch: Epoch)]
    ) -> [Result<OwnedReply, ServiceError>]? {
        guard !hasFullDisk else { return nil }
        var results: [Result<OwnedReply, ServiceError>] = []
        trial.beginJob()
        trial.allowCommands(count: writes.count, bytes: writes.reduce(0) { $0 + $1.bytes.count })
        trial.attempt {
            for (bytes, shard, epoch) in writes {
                guard let request = try? Request(bytes, from: .logged), request.mayRunAsPlainWrite,
                    trial.locate(request.slot) == (shard, trial.group, epoch)
                else { break }
                dispatch(request, bytes) { reply in
                    // Only an entry that is applied can keep a long string open.
                    if reply.outcome == .opened { trial.fail(.repliesTooMuch) }
                    results.append(reply.owned)
                }
            }
            if trial.needsParts { results = [] }
            return results.count == writes.count
        }
        return trial.failure == nil && results.count == writes.count ? results : nil
    }

    /// Like `run`, but also undoes the writes if `isKept` rejects the reply.
    func attempt(
        _ bytes: UnsafeRawBufferPointer,
        readBytesMax: Int,
        isKept: (OwnedReply) -> Bool
    ) -> Result<OwnedReply, ServiceError> {
        trial.beginJob(readBytesMax: readBytesMax)
        if !afterCommit.isEmpty { afterCommit = [] }
        if !unlessDiscarded.isEmpty { unlessDiscarded = [] }
        mustRepeat = false
        if hasFullDisk { space = SpaceUse() } else { space = nil }
        var answer = Result<OwnedReply, ServiceError>.failure(undecodableCommand)
        let writeCount = trial.writes.count
        trial.attempt {
            guard let request = try? Request(bytes, from: .logged) else { return false }
            if case .program(let code) = request.body {
                answer = runProgram(code)
            } else if request.operation == .inSession {
                answer = runInSession(request, bytes)
            } else {
                perform(request, bytes) { answer = $0.owned }
            }
            guard case .success(let reply) = answer, isKept(reply) else { return false }
            if let space { requireRoom(for: space, trial.writes[writeCount...]) }
            return true
        }
        return trial.failure.map { .failure($0) } ?? answer
    }

    private func runInSession(_ request: Request, _ bytes: UnsafeRawBufferPointer) -> Result<OwnedReply, ServiceError> {
        trial.allowCommands(count: 1, bytes: bytes.count)
        var answer = Result<OwnedReply, ServiceError>.failure(undecodableCommand)
        guard let settled = trial.settlingAbsences(inSession: request, bytes) else {
            perform(request, bytes) { answer = $0.owned }
            return answer
        }
        settled.withUnsafeBytes { bytes in
            if let request = try? Request(bytes, from: .logged) { perform(request, bytes) { answer = $0.owned } }
        }
        return answer
    }

    private func requireRoom(for space: SpaceUse, _ writes: ArraySlice<GroupTrial<Store>.Write>) {
        for write in writes {
            guard let shortage = trial.pass?.work.participant(write.shard).shortage ?? shortage else { continue }
            if !space.fits(shortage.room) { return trial.fail(shortage.error) }
        }
    }

    // MARK: ProgramKeys

    package var time: UInt64 {
        trial.pass?.work.time ?? trial.stamp.time - min(trial.stamp.time, millisecondsAhead)
    }

    package var seed: UInt64? { trial.pass?.programSeed }

    package func unlessDiscarded(_ action: @escaping @Sendable () -> Void) {
        if trial.pass == nil { action() } else { unlessDiscarded.append(action) }
    }

    @_specialize(where Store == Tablet)
    @_specialize(where Store == BorrowedRows)
    package func serve(call: CollectionCall, _ body: (borrowing Reply) -> Void) {
        if isDirect { trial.run(call: call, body) } else { call.withEncoded { serve($0, body) } }
    }

    @_specialize(where Store == Tablet)
    @_specialize(where Store == BorrowedRows)
    package func serve(_ encoded: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) {
        // The overlay needs views into the trial's copy, so copying first saves decoding twice.
        let isKept = isDirect && encoded.first != Operation.across.rawValue
        let bytes = isKept ? trial.keep(encoded) : encoded
        guard let request = try? Request(bytes),
            request.operation.mayBeInTransaction || request.operation == .transaction || request.operation == .across
        else { return body(.failed(trial.failing(with: undecodableCommand))) }
        if isKept {
            trial.run(request, keptAs: bytes, body)
            return
        }
        // No client sees this error, because a dry run is discarded.
        if trial.pass?.admitsCommand() == false { trial.fail(ServiceError(.overloaded, "the dry run is over")) }
        perform(request, bytes, body)
    }

    package func countKeys(of database: Database?, slots: SlotSet?) throws(ServiceError) -> KeyCensus {
        try trial.countKeys(of: database, slots: slots)
    }

    package func visitKeys(
        in range: KeyRange,
        slots: SlotSet?,
        _ body: (_ key: [UInt8], ValueType) -> Bool
    ) throws(ServiceError) {
        try trial.visitKeys(in: range, slots: slots, body)
    }

    // MARK: Requests

    private func perform(_ request: Request, _ bytes: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) {
        guard space != nil, !request.holdsCommands else { return dispatch(request, bytes, body) }
        var effect = SpaceUse.Effect()
        if let renewal = Renewal(bytes) {
            _ = renewal.probe.bytes.withUnsafeBytes { probe in
                trial.run(probe) { if renewal.isConfirmed(by: $0) { effect.renewal = renewal } }
            }
        }
        let bytesBefore = trial.writtenBytes
        dispatch(request, bytes) { reply in
            effect.note(reply)
            body(reply)
        }
        effect.loggedBytes = trial.writtenBytes - bytesBefore
        space?.add(bytes, after: effect)
    }

    private func dispatch(_ request: Request, _ bytes: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) {
        switch request.body {
        case .program(let code):
            switch runProgram(code) {
            case .success(let reply): reply.lend(body)
            case .failure(let error): body(.failed(trial.failing(with: error)))
            }
        case .claim(let stamp, let inner) where request.holdsCommands: claim(stamp, in: request.slot, inner, body)
        case .across(let bytes):
            guard let inner = try? Request(bytes, from: .logged) else {
                return body(.failed(trial.failing(with: undecodableCommand)))
            }
            if case .transaction(let requests) = inner.body { return transact(requests, body) }
            // A single-key command needs no multi-slot handling. It was wrapped in an `.across` request only because it
            // is too long for one log entry. A repair is the exception, because only its rows may be logged.
            // An XREADGROUP of one slot comes here in case its reply is long, and logs its rows only then.
            if case .collection(let long) = inner.body,
                long.command == .xreadgroup
                    ? long.agrees(with: inner.operation, inner.key, inner.slot, spans: false)
                    : long.command.keyLayout == .first && !long.isRepair
            {
                return dispatch(inner, bytes, body)
            }
            guard let shift = shift(in: request.slot) else { return trial.runAcross(inner, body) }
            Self.inLoggedTime(bytes, shift).withUnsafeBytes { bytes in
                guard let moved = try? Request(bytes, from: .logged) else {
                    return body(.failed(trial.failing(with: undecodableCommand)))
                }
                trial.runAcross(moved) { $0.movingMoments(earlierBy: shift, isOfTransaction: false, body) }
            }
        default:
            if trial.answerIfAbsent(request, body) { return }
            guard let shift = shift(in: request.slot) else {
                trial.run(bytes, body)
                return
            }
            let isTransaction = request.operation == .inSession || Request.isTransaction(bytes)
            _ = Self.inLoggedTime(bytes, shift).withUnsafeBytes { bytes in
                trial.run(bytes) { $0.movingMoments(earlierBy: shift, isOfTransaction: isTransaction, body) }
            }
        }
    }

    /// How many milliseconds a slot's logged time is ahead of real time; nil if it is not ahead.
    private func shift(in slot: Slot) -> UInt64? {
        let milliseconds = trial.pass?.millisecondsAhead(in: slot) ?? millisecondsAhead
        return milliseconds > 0 ? milliseconds : nil
    }

    /// Converts a request's absolute times to logged time.
    private static func inLoggedTime(_ bytes: UnsafeRawBufferPointer, _ shift: UInt64) -> [UInt8] {
        Request.movingMoments(of: bytes, by: Int64(shift)) ?? Array(bytes)
    }

    /// Runs a program; the reply's integer is 1 if the job has used several groups.
    private func runProgram(_ code: UnsafeRawBufferPointer) -> Result<OwnedReply, ServiceError> {
        guard let runner else {
            let error = ServiceError(.unavailable, "the leader is still starting")
            trial.fail(error)
            return .failure(error)
        }
        var (answer, refusal) = ([UInt8](), ServiceError?.none)
        trial.pass?.beginProgram()
        trial.attempt {
            let spaceBefore = space
            let outcome = runner.run(code, on: self)
            if outcome.mustRepeat { mustRepeat = true }
            if !outcome.isCommitted { space = spaceBefore }
            (answer, refusal) = (outcome.answer, outcome.refusal)
            if outcome.isCommitted, !outcome.afterCommit.isEmpty { afterCommit += outcome.afterCommit }
            return outcome.isCommitted
        }
        if let refusal { return .failure(refusal) }
        return .success(OwnedReply(.done, integer: trial.pass?.jobSpansGroups == true ? 1 : 0, value: answer))
    }

    /// Checks all conditions, then runs the requests in order, as `ShardStateMachine` does for a single slot.
    private func transact(_ encoded: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) {
        var (reader, parts) = (ByteReader(encoded), [(request: Request, bytes: UnsafeRawBufferPointer)]())
        while !reader.isAtEnd {
            guard let bytes = try? reader.readLengthPrefixed(), let request = try? Request(bytes, from: .logged) else {
                return body(.failed(trial.failing(with: undecodableCommand)))
            }
            parts.append((request, bytes))
        }
        trial.allowCommands(count: parts.count, bytes: encoded.count)
        let outer = exchange(&transaction, with: encoded)
        defer { transaction = outer }
        for (position, part) in parts.enumerated() where part.request.operation == .check {
            guard trial.holds(part.request, part.bytes) else {
                return body(Reply(.conditionFailed, integer: Int64(position)))
            }
        }
        var replies: [UInt8] = []
        for (position, part) in parts.enumerated() where trial.failure == nil {
            if part.request.operation == .check {
                ReplyFormat.append(Reply(.done), tag: UInt64(position), to: &replies)
            } else {
                perform(part.request, part.bytes) { ReplyFormat.append($0, tag: UInt64(position), to: &replies) }
            }
            if replies.count > trial.limits.replyBytesMax { trial.fail(.repliesTooLong) }
        }
        // At the coordinator, the integer is the time from which the client's node counts the replies' lifetimes.
        replies.withUnsafeBytes { body(Reply(.done, integer: Int64(clamping: trial.pass?.work.time ?? 0), value: $0)) }
    }

    /// Runs a blocked client's pop, unless the claim already has a stored reply.
    ///
    /// If an element is popped, the reply is stored.
    private func claim(
        _ stamp: ClaimStamp,
        in slot: Slot,
        _ bytes: UnsafeRawBufferPointer,
        _ body: (borrowing Reply) -> Void
    ) {
        func settle(as reply: borrowing Reply, isKept: Bool = true, _ body: (borrowing Reply) -> Void) -> Bool {
            var batch = RequestBatch()
            batch.settle(stamp, as: reply, in: slot, tag: 0)
            return batch.bytes.withUnsafeBytes { trial.run($0, isKept: isKept, body) }
        }
        var kept = OwnedReply(.absent)
        let isOpen = settle(as: Reply(.absent), isKept: false) { kept = OwnedReply(copying: $0) }
        guard isOpen else { return kept.lend(body) }
        var answer = Result<OwnedReply, ServiceError>.failure(undecodableCommand)
        serve(bytes) { answer = $0.owned }
        switch answer {
        case .failure(let error): body(.failed(error))
        // The shard must store the reply in one row.
        case .success(let taken) where taken.value?.count ?? 0 > Limit.collectionReplyBytes.builtIn:
            body(.failed(trial.failing(with: ServiceError.repliesTooMuch)))
        case .success(let taken):
            taken.lend { reply in
                if !reply.isEmptyHanded { _ = settle(as: reply) { _ in } }
                body(reply)
            }
        }
    }
}

extension Request {
    /// Whether the job runs the request by performing other requests.
    fileprivate var holdsCommands: Bool {
        switch body {
        case .program: true
        // A claim of one slot is logged as it is, which spares the log a copy of the element.
        case .claim(_, let inner): inner.first == Operation.across.rawValue
        case .across(let inner): inner.first == Operation.transaction.rawValue
        default: false
        }
    }

    fileprivate var mayRunAsPlainWrite: Bool {
        guard !flags.contains(.uploaded) else { return false }
        return operation.mayBeOnce || [.inSession, .once, .claim, .settle].contains(operation)
    }
}
