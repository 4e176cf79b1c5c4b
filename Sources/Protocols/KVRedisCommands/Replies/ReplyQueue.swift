import KVAccess
import KVBase
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// Reserves a slot for each command's reply, and writes the replies in the order of the commands.
///
/// The service answers in any order. The oldest command's reply goes straight into the output. The others wait,
/// encoded, in the stash.
struct ReplyQueue: SessionPart {
    final class State {
        fileprivate var pending = PendingReplies()
        fileprivate var output = ByteBuffer()
        fileprivate var longReplies = LongReplies()
        fileprivate var delivery = DeliveryHold()
        fileprivate let charges: ReplyCharges?

        init(_ settings: RESPSettings) {
            charges = settings.replies.map { ReplyCharges($0, shareBytes: settings.unreadBytesMax) }
        }
    }

    let session: RedisSession
    private var state: State { session.repliesState }

    /// Whether all commands are answered.
    var isEmpty: Bool { state.pending.isEmpty }
    var count: Int { state.pending.count }
    /// The sequence number of the oldest unanswered command.
    var head: UInt64 { state.pending.head }
    /// The sequence number that the next command gets.
    var tail: UInt64 { state.pending.tail }
    var outputBytes: Int { state.output.readableBytes }
    var outputCapacity: Int { state.output.capacity }
    var stashedBytes: Int { state.pending.stash.readableBytes }
    var hasWaitingParts: Bool { !state.longReplies.isEmpty }
    /// Whether the output ends in the middle of an MGET's reply; other long replies continue only after a flush.
    var isInsideReply: Bool { !isEmpty && state.pending[aggregateOf: head]?.sentCount ?? 0 > 0 }
    var hasRoomForLongReply: Bool {
        Limit.longReplyCommands.hasRoom(at: state.longReplies.commandCount, under: LongReplies.commandsMax)
    }
    /// Tracks the memory of this client's replies; nil if the node does not limit that memory.
    var charges: ReplyCharges? { state.charges }

    /// The slot of an unanswered command.
    subscript(_ sequence: UInt64) -> PendingReply {
        get { state.pending[sequence] }
        nonmutating _modify { yield &state.pending[sequence] }
    }

    subscript(aggregateOf sequence: UInt64) -> Aggregate? {
        get { state.pending[aggregateOf: sequence] }
        nonmutating set { state.pending[aggregateOf: sequence] = newValue }
    }

    func contains(_ sequence: UInt64) -> Bool { state.pending.contains(sequence) }

    func changesNothing(_ sequence: UInt64) -> Bool { state.pending.changesNothing(sequence) }

    /// Whether an unanswered command may change keys.
    func mayWrite(_ sequence: UInt64) -> Bool {
        let (index, entries) = (Int(state.pending[sequence].command), session.table.entries)
        return index < entries.count && entries[index].flags.contains(.write) && !changesNothing(sequence)
    }

    /// The sequence number of the first unanswered command that has any effect apart from its reply, or else `tail`.
    var endOfPlainReads: UInt64 {
        (head..<tail).first { !state.pending[$0].isDone && !session.table.onlyReplies(Int(state.pending[$0].command)) }
            ?? tail
    }

    func expectParts(of sequence: UInt64, from slot: Slot) {
        state.longReplies.commandCount += 1
        state.pending[sequence].source = (slot, consistency)
    }

    /// Writes directly to the output, ahead of all pending replies.
    func writeAhead(_ write: (inout ByteBuffer) -> Void) { write(&state.output) }

    /// Sends the output, releases its memory, and continues a long reply.
    func flushTurn() {
        writeOutput()
        state.charges?.noteWritten(before: max(state.pending.head << 20, state.longReplies.sentTag))
        if !state.longReplies.isEmpty, !isOutputHeld { continueLongReply() }
    }

    /// Whether replies wait until other nodes have the client's messages.
    private var isOutputHeld: Bool { state.delivery.isActive && outputBytes > 0 }

    func holdOutputForDelivery() { state.delivery.noteMessage() }

    /// Lets the next flush send the output so far, even if it waits for the delivery of messages.
    func liftHold() { if isOutputHeld { state.delivery.lift(outputBytes: outputBytes) } }

    /// Flushes the output without waiting for the end of the event loop's turn.
    ///
    /// Does nothing while a command is running, because a failed write would free that command's input.
    func writeOutputEarly() { if !session.reader.isProcessing { writeOutput() } }

    /// Returns false if all output may be sent; otherwise it sends the part that may.
    @inline(never)
    private func holdsBackOutput(from transport: any SessionTransport) -> Bool {
        let count = state.delivery.takeSendable(of: outputBytes) {
            session.awaitDelivery {
                state.delivery.noteDelivery()
                session.markDirty()
            }
        }
        guard count < outputBytes, !session.isAborted else { return false }
        guard count > 0, let sendable = state.output.readSlice(length: count) else { return true }
        state.output.discardReadBytes()
        shared.sentBytes.add(UInt64(count))
        transport.send(sendable)
        if !session.backlog.isWritable, !session.isClosed { transport.countUnread(count) }
        return true
    }

    private func writeOutput() {
        let count = state.output.readableBytes
        guard count > 0, let transport = session.transport else { return }
        if state.delivery.isActive, holdsBackOutput(from: transport) { return }
        shared.sentBytes.add(UInt64(count))
        transport.send(state.output)
        if state.output.capacity > RedisSession.keptBytesMax {
            state.output = ByteBuffer()
        } else {
            state.output.clear()
        }
        // Do not count the bytes if a failed write has closed the session, because nothing would release them again.
        if !session.backlog.isWritable, !session.isClosed { transport.countUnread(count) }
    }

    func discardOutput() { state.output = ByteBuffer() }

    /// Frees the replies of a closed session.
    func discardReplies() {
        discardOutput()
        state.longReplies = LongReplies()
        state.charges?.close()
        // Break retain cycles: an `Aggregate` can hold closures that capture the session.
        for sequence in state.pending.head..<state.pending.tail { state.pending[aggregateOf: sequence] = nil }
    }

    func takeSlot(_ shape: ReplyShape, _ access: PendingReply.Access) -> UInt64 {
        state.pending.append(
            PendingReply(
                shape: shape,
                access: access,
                isRESP3: isRESP3,
                isSilent: session.dispatcher.isSilent,
                command: session.dispatcher.current.command,
                startedAt: session.dispatcher.current.startedAt
            )
        )
    }

    /// Writes output that must follow the replies to all earlier commands.
    func writeInOrder(_ outcome: OperationOutcome = .ok, write: (inout ByteBuffer) -> Void) {
        if state.pending.isEmpty {
            let start = state.output.writerIndex
            write(&state.output)
            if outcome == .failed { shared.errors.count(state.output, from: start) }
        } else {
            let sequence = takeSlot(.custom, .none)
            let offset = state.pending.stash.writerIndex
            write(&state.pending.stash)
            if outcome == .failed { shared.errors.count(state.pending.stash, from: offset) }
            state.pending.stashed(sequence, from: offset)
        }
        session.markDirty()
    }

    /// Answers a command that reserved its slot with `expectCustom`.
    ///
    /// May be called from any thread.
    func finish(
        _ sequence: UInt64,
        _ outcome: OperationOutcome = .ok,
        _ write: @escaping @Sendable (inout ByteBuffer, Bool) -> Void
    ) {
        if loop.eventLoop.inEventLoop {
            finishHere(sequence, outcome, write)
        } else {
            loop.eventLoop.execute { self.finishHere(sequence, outcome, write) }
        }
    }

    /// Like `finish`, for a reply that is the same in RESP2 and RESP3.
    func answer(
        _ sequence: UInt64,
        _ outcome: OperationOutcome = .ok,
        _ write: @escaping @Sendable (inout ByteBuffer) -> Void
    ) {
        finish(sequence, outcome) { output, _ in write(&output) }
    }

    /// Like `finish`, with a service error as the reply.
    func fail(_ sequence: UInt64, _ error: ServiceError) {
        session.onLoop {
            session.writeGuard.noteFailure(of: sequence, error)
            finishHere(sequence, .failed) { output, _ in output.writeError(error.respLine) }
        }
    }

    /// The value of a successful result; for an error, this fails the command and returns nil.
    func value<Value>(of result: Result<Value, ServiceError>, orFail sequence: UInt64) -> Value? {
        if case .failure(let error) = result { fail(sequence, error) }
        return try? result.get()
    }

    /// Like `finish`, on the session's event loop.
    func finishHere(_ sequence: UInt64, _ outcome: OperationOutcome, _ write: (inout ByteBuffer, Bool) -> Void) {
        guard !session.isClosed, state.pending.contains(sequence) else { return }
        let slot = state.pending[sequence]
        session.pipeline.countAnswered(slot.access)
        emit(sequence, slot, outcome) { output in write(&output, slot.isRESP3) }
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.outcome == .failed, let error = reply.error { session.ledger.noteFailure(of: tag >> 20, error) }
        if loop.isCurrent { receive(tag, reply) } else { loop.post(reply, tag, to: session) }
    }

    /// Takes a reply on the session's event loop.
    func receive(_ tag: UInt64, _ reply: borrowing Reply) {
        let sequence = tag >> 20
        guard !session.isClosed, state.pending.contains(sequence) else { return drop(tag) }
        if reply.outcome == .failed, rewordsFailure(tag, reply) { return }
        let slot = state.pending[sequence]
        session.pipeline.countAnswered(slot.access)
        if reply.outcome == .opened { return openDownload(sequence, reply) }
        if slot.hasAggregate { return aggregate(tag, reply) }
        if slot.source != nil {
            if reply.outcome == .result, reply.integer != 0 {
                session.pipeline.beginLongReply()
                return holdPart(sequence, reply)
            }
            state.longReplies.commandCount -= 1
        }
        let outcome = reply.operationOutcome
        if slot.isSilent { return emit(sequence, slot, outcome) { _ in } }
        // A closure that read the clock would retain the session.
        let now = slot.shape.isTimeToLive ? shared.settings.now() : 0
        if sequence == state.pending.head {
            let start = state.output.writerIndex
            state.output.write(reply, as: slot.shape, isRESP3: slot.isRESP3) { now }
            if outcome != .ok { shared.errors.count(state.output, from: start) }
            state.pending.advance(&state.output)
        } else {
            let offset = state.pending.stash.writerIndex
            state.pending.stash.write(reply, as: slot.shape, isRESP3: slot.isRESP3) { now }
            if outcome != .ok { shared.errors.count(state.pending.stash, from: offset) }
            state.pending.stashed(sequence, from: offset)
            state.pending.compactStash()
        }
        loop.record(slot.command, outcome, startedAt: slot.startedAt, of: session)
        session.markDirty()
    }

    @inline(never)
    private func drop(_ tag: UInt64) { state.charges?.noteDropped(tag) }

    /// Returns true if the client gets another error or another attempt; otherwise counts the failure and returns false.
    @inline(never)
    private func rewordsFailure(_ tag: UInt64, _ reply: borrowing Reply) -> Bool {
        let (error, sequence) = (reply.error, tag >> 20)
        session.writeGuard.takeOver(failureOf: sequence)
        if error?.code == .tooLarge, let read = state.pending[aggregateOf: sequence]?.streamRead {
            sendInParts(sequence, LongStreamRead(read, for: session, isRESP3: state.pending[sequence].isRESP3))
            return true
        }
        if error == .repliesTooMuch, opensDump(sequence, firstPage: nil) {
            session.pipeline.countAnswered(.read)
            return true
        }
        let hadNoEffect = error?.code == .unknownOutcome && state.pending.changesNothing(sequence)
        if let reworded = moved(error) ?? (hadNoEffect ? error?.withoutEffect : nil) {
            receive(tag, .failed(reworded))
            return true
        }
        if error?.isOfStoppedWrite != true { shared.reject(error) }
        if let error { session.writeGuard.noteFailure(of: sequence, error) }
        if error?.code == .unknownOutcome { DepartedClient.stopAtUnknownOutcome(session) }
        if error?.code == .overloaded, session.pipeline.sendsMuch { session.reader.rest() }
        if error?.code == .permissionDenied {
            session.auditor.noteDenial(.key, of: Int(state.pending[sequence].command))
        }
        return false
    }

    /// Takes a reply for a command that has an `Aggregate`.
    @inline(never)
    private func aggregate(_ tag: UInt64, _ reply: borrowing Reply) {
        let sequence = tag >> 20
        guard case let slot = state.pending[sequence], let aggregate = state.pending[aggregateOf: sequence] else {
            return
        }
        if aggregate.dumped != nil, reply.outcome == .result, reply.integer != 0 {
            if opensDump(sequence, firstPage: OwnedReply(copying: reply)) { return }
        }
        if slot.shape.isWhole { return finish(sequence, slot, aggregate, reply) }
        aggregate.take(part: Int(tag & 0xfffff), reply, bytesMax: shared.settings.outputBytesMax)
        if slot.shape == .values, aggregate.isTooLong { session.writeGuard.noteFailure(of: sequence, .repliesTooMuch) }
        if slot.shape == .values, sendsValuesEarly(aggregate, sequence, slot) { return }
        guard aggregate.remaining == 0 else { return }
        if slot.shape == .watched { session.transaction.noteVersions(aggregate) }
        let outcome: OperationOutcome = aggregate.errorLine == nil ? .ok : .failed
        let now = shared.settings.now
        emit(sequence, slot, outcome) { $0.write(aggregate, as: slot.shape, isRESP3: slot.isRESP3, now: now) }
    }

    /// Answers a command whose reply needs details from its aggregate.
    private func finish(
        _ sequence: UInt64,
        _ slot: PendingReply,
        _ aggregate: Aggregate,
        _ reply: borrowing Reply
    ) {
        let now = shared.settings.now
        let outcome = reply.operationOutcome
        if outcome == .ok, let capture = aggregate.capture, capture.onlyReads {
            try? ReplyFormat.decode(reply.value ?? .empty) { _, read in
                if let error = read.error { session.writeGuard.noteFailure(of: sequence, error) }
            }
        }
        emit(sequence, slot, outcome) { output in
            output.write(reply, as: slot.shape, aggregate, isRESP3: slot.isRESP3, now: now)
        }
    }

    private func emit(
        _ sequence: UInt64,
        _ slot: PendingReply,
        _ outcome: OperationOutcome,
        _ write: (inout ByteBuffer) -> Void
    ) {
        let capture = state.pending[aggregateOf: sequence]?.capture
        state.pending[aggregateOf: sequence] = nil
        defer { if capture?.runActions() == true { session.sequencer.noteMessage() } }
        if sequence == state.pending.head {
            let start = state.output.writerIndex
            write(&state.output)
            shared.errors.count(state.output, from: start, capture)
            if session.hasClientLeft { DepartedClient.check(state.output, from: start, of: session) }
            if slot.isSilent { state.output.moveWriterIndex(to: start) }
            state.pending.advance(&state.output)
        } else {
            let offset = state.pending.stash.writerIndex
            write(&state.pending.stash)
            shared.errors.count(state.pending.stash, from: offset, capture)
            if session.hasClientLeft { DepartedClient.check(state.pending.stash, from: offset, of: session) }
            if slot.isSilent { state.pending.stash.moveWriterIndex(to: offset) }
            state.pending.stashed(sequence, from: offset)
            state.pending.compactStash()
        }
        loop.record(slot.command, outcome, startedAt: slot.startedAt, of: session)
        session.markDirty()
    }

    /// Turns a not-leader error into MOVED, for Redis Cluster clients.
    func moved(_ error: ServiceError?) -> ServiceError? {
        guard let error, error.code == .notLeader, let leader = error.leader, let slot = error.slot else { return nil }
        guard let address = shared.address(of: leader) else {
            shared.service.status { [shared] in shared.note($0) }
            return ServiceError(.moving, "the address of node \(leader) is not known yet; retry")
        }
        return ServiceError(.moved, "\(slot) \(address)")
    }

    // MARK: Long replies

    // A long reply to MGET is sent as its values arrive, so that it need not fit into memory.

    /// Streams the values that have arrived in order; returns false if the reply is not being streamed.
    private func sendsValuesEarly(_ aggregate: Aggregate, _ sequence: UInt64, _ slot: PendingReply) -> Bool {
        let count = aggregate.values.count - aggregate.remaining
        if aggregate.sentCount == 0 {
            guard !Limit.wholeValuesBytes.admits(aggregate.bytes.count), state.charges != nil, aggregate.remaining > 0,
                aggregate.partEnd == count, aggregate.errorLine == nil, sequence == state.pending.head, !slot.isSilent
            else { return false }
            state.output.writeArrayHead(aggregate.values.count)
        }
        if let line = aggregate.errorLine {
            guard !session.hasClientLeft else { return false }
            abandonReply(because: line)
            return true
        }
        // Values from different groups can arrive out of order, so wait until there are no gaps.
        guard aggregate.partEnd == count else { return true }
        state.output.writeValues(of: aggregate, aggregate.sentCount..<count, isRESP3: slot.isRESP3)
        aggregate.bytes.removeAll()
        aggregate.sentCount = count
        state.longReplies.sentTag = sequence << 20 + UInt64(count)
        if aggregate.remaining == 0 { emit(sequence, slot, .ok) { _ in } } else { session.markDirty() }
        return true
    }

    /// Encodes one part of a long reply, and holds it until it can be sent.
    private func holdPart(_ sequence: UInt64, _ reply: borrowing Reply) {
        var part = LongReplies.Part(bytes: ByteBuffer(), next: reply.integer == 0 ? nil : OwnedReply(copying: reply))
        part.next?.value = nil
        let slot = state.pending[sequence]
        part.bytes.write(reply, as: slot.shape, isRESP3: slot.isRESP3) { shared.settings.now() }
        state.longReplies.hold(part, for: sequence)
        session.markDirty()
    }

    /// Sends the buffered part of the oldest command's long reply, and requests the next part.
    ///
    /// Nothing is sent while the transport is not writable.
    private func continueLongReply() {
        let sequence = state.pending.head
        guard session.backlog.isWritable, let part = state.longReplies.take(sequence) else { return }
        guard !session.hasClientLeft else { return endLongReply(sequence, .ok) { _ in } }
        if let string = part.string { return send(part.bytes, andContinue: string, of: sequence) }
        if let source = part.source { return send(part.bytes, andContinue: source, of: sequence) }
        let slot = state.pending[sequence]
        guard let next = part.next, let source = slot.source else {
            return endLongReply(sequence, .ok) { $0.writeImmutableBuffer(part.bytes) }
        }
        if !slot.isSilent { state.output.writeImmutableBuffer(part.bytes) }
        session.markDirty()
        var batch = RequestBatch()
        batch.readOn(next.integer, source.slot, tag: 0, consistency: source.consistency)
        let sink = GatheringSink(count: 1) { results in
            loop.eventLoop.executeFairly { withExtendedLifetime(next) { receivePart(results[0], of: sequence) } }
        }
        service.submit(batch, to: sink)
    }

    /// Writes the end of a long reply, which lets the writes behind it run.
    private func endLongReply(_ sequence: UInt64, _ outcome: OperationOutcome, _ write: (inout ByteBuffer) -> Void) {
        let slot = state.pending[sequence]
        if slot.source != nil { state.longReplies.commandCount -= 1 }
        session.pipeline.endLongReply()
        emit(sequence, slot, outcome, write)
    }

    /// Ends a long reply with an error, or with the connection if the client has got a part of the reply.
    private func failLongReply(_ sequence: UInt64, _ error: ServiceError, hasBegun: Bool) {
        let isAwaited = !session.hasClientLeft && !state.pending[sequence].isSilent
        guard !hasBegun || !isAwaited else { return abandonReply(because: error.message) }
        // The key has changed, so another read can succeed.
        let error = error.code == .conflict ? ServiceError(.timeout, error.message) : error
        session.writeGuard.noteFailure(of: sequence, error)
        endLongReply(sequence, .failed) { $0.writeError(error.respLine) }
    }

    private func receivePart(_ result: Result<OwnedReply, ServiceError>, of sequence: UInt64) {
        guard !session.isClosed else { return }
        switch result {
        case .success(let part): part.lend { holdPart(sequence, $0) }
        case .failure(let error): failLongReply(sequence, error, hasBegun: true)
        }
    }

    /// Takes the reply that has opened a long string; no bytes are fetched until all earlier replies are sent.
    @inline(never)
    private func openDownload(_ sequence: UInt64, _ reply: borrowing Reply) {
        let slot = state.pending[sequence]
        session.pipeline.beginLongReply()
        let opened = OwnedReply(copying: reply)
        guard let download = ValueDownload(opened, from: service, consistency: consistency, timer: loop.timer) else {
            let error = ServiceError(.internalError, "a long value cannot be opened")
            return failLongReply(sequence, error, hasBegun: false)
        }
        guard !slot.isSilent else { return endLongReply(sequence, .ok) { _ in } }
        // DUMP is the only command that both converts its reply and opens a string.
        let string = StringReply(download, isPayload: slot.shape == .converted)
        state.longReplies.hold(LongReplies.Part(bytes: ByteBuffer(), string: string), for: sequence)
        session.markDirty()
    }

    private func send(_ bytes: ByteBuffer, andContinue string: StringReply, of sequence: UInt64) {
        state.output.writeImmutableBuffer(bytes)
        session.markDirty()
        string.download.next { result in loop.eventLoop.executeFairly { receive(result, for: string, of: sequence) } }
    }

    private func receive(
        _ result: Result<ArraySlice<UInt8>, ServiceError>,
        for string: StringReply,
        of sequence: UInt64
    ) {
        guard !session.isClosed else { return }
        switch result {
        case .failure(let error):
            shared.reject(error)
            failLongReply(sequence, error, hasBegun: string.hasBegun)
        case .success(let part):
            var string = string
            let bytes = string.encode(part)
            let rest = string.download.isFinished ? nil : string
            state.longReplies.hold(LongReplies.Part(bytes: bytes, string: rest), for: sequence)
            session.markDirty()
        }
    }

    /// Returns false unless the command is a lone DUMP; no page is fetched until all earlier replies are sent.
    private func opensDump(_ sequence: UInt64, firstPage: OwnedReply?) -> Bool {
        guard let (key, consistency) = state.pending[aggregateOf: sequence]?.dumped else { return false }
        session.pipeline.beginLongReply()
        let isSilent = state.pending[sequence].isSilent
        let dump = isSilent ? nil : CollectionDump(of: key, firstPage: firstPage, consistency, for: session)
        state.longReplies.hold(LongReplies.Part(bytes: ByteBuffer(), source: dump), for: sequence)
        session.markDirty()
        return true
    }

    /// Answers a command whose request has been answered; no part is fetched until all earlier replies are sent.
    func sendInParts(_ sequence: UInt64, _ source: any PartedReply) {
        let slot = state.pending[sequence]
        session.pipeline.countAnswered(slot.access)
        session.pipeline.beginLongReply()
        state.longReplies.hold(
            LongReplies.Part(bytes: ByteBuffer(), source: slot.isSilent ? nil : source),
            for: sequence
        )
        session.markDirty()
    }

    private func send(_ bytes: ByteBuffer, andContinue source: any PartedReply, of sequence: UInt64) {
        state.output.writeImmutableBuffer(bytes)
        session.markDirty()
        source.next { result in
            guard !session.isClosed else { return }
            switch result {
            case .failure(let error):
                shared.reject(error)
                failLongReply(sequence, error, hasBegun: source.hasBegun)
            case .success(let bytes):
                state.longReplies.hold(
                    LongReplies.Part(bytes: bytes, source: source.isFinished ? nil : source),
                    for: sequence
                )
                session.markDirty()
            }
        }
    }

    /// Closes the connection when a partly sent reply fails, because RESP cannot cancel a reply midway.
    private func abandonReply(because reason: String) {
        guard !session.isAborted else { return }
        shared.brokenReplies.add()
        shared.logger.warning(
            "client disconnected: a long reply could not be completed, so the commands that waited for it were dropped",
            metadata: .keys([.client: "\(info.id)", .error: reason])
        )
        session.closeAfterOutput()
    }

    /// Frees the buffers that grew during a long pipeline.
    func freeBuffers() { state.pending.shrink() }

    func stash(pushes: ByteBuffer) {
        let offset = state.pending.stash.writerIndex
        state.pending.stash.writeImmutableBuffer(pushes)
        let last = state.pending.tail - 1
        // If possible, append to the last stashed reply, so that each push does not need its own slot.
        if state.pending[last].isDone, state.pending[last].stashOffset + state.pending[last].stashCount == offset {
            state.pending[last].stashCount += pushes.readableBytes
        } else {
            let slot = PendingReply(shape: .custom, access: .none, isRESP3: isRESP3, command: 0, startedAt: 0)
            state.pending.stashed(state.pending.append(slot), from: offset)
        }
    }
}
