import KVAccess
import KVRequests
import KVTelemetry
import NIOCore

// Reserves a slot for each command's reply, and writes the replies in the order of the commands.

extension RESPConnection {
    // MARK: What handlers call

    /// Takes a slot for a command of one request.
    /// - Returns: the tag for that request.
    func expect(_ shape: ReplyShape, _ access: PendingReply.Access) -> UInt64 {
        if let capture { return capture.expect(shape, 1, nil) }
        requestsInFlight += 1
        if access == .write { batched.writes += 1 } else { batched.reads += 1 }
        return take(shape, access) << 20
    }

    /// Takes a slot for a command of several requests.
    /// - Returns: the tag for the first; the others follow it.
    func expect(parts: Int, _ shape: ReplyShape, _ access: PendingReply.Access) -> UInt64 {
        if let capture { return capture.expect(shape, parts, nil) }
        requestsInFlight += parts
        if access == .write { batched.writes += parts } else { batched.reads += parts }
        let sequence = take(shape, access)
        pending[sequence].aggregate = Aggregate(parts: parts, keepsValues: shape == .values || shape == .chain)
        return sequence << 20
    }

    /// Takes a slot for a command of one request whose reply is written with more than its shape.
    /// - Returns: the tag for that request.
    func expect(_ shape: ReplyShape, _ access: PendingReply.Access, _ detail: Aggregate) -> UInt64 {
        if let capture { return capture.expect(shape, 1, detail) }
        let tag = expect(shape, access)
        pending[tag >> 20].aggregate = detail
        return tag
    }

    /// Takes a slot for a reply that `finish` will write.
    ///
    /// For a write, the batch is submitted first: the caller uses the service directly and would overtake the batch.
    func expectCustom(_ access: PendingReply.Access = .none) -> UInt64 {
        if access == .write { submitBatch() }
        requestsInFlight += 1
        switch access {
        case .none: break
        case .read: submitted.reads += 1
        case .write: submitted.writes += 1
        }
        return take(.custom, access)
    }

    private func take(_ shape: ReplyShape, _ access: PendingReply.Access) -> UInt64 {
        pending.append(
            PendingReply(
                shape: shape,
                access: access,
                isRESP3: isRESP3,
                isSilent: isSilent,
                command: current.command,
                startedAt: current.startedAt
            )
        )
    }

    /// Replies without asking the service; the reply is sent after all earlier ones.
    func reply(_ outcome: OperationOutcome = .ok, _ write: (inout ByteBuffer, _ isRESP3: Bool) -> Void) {
        if let capture { return capture.reply(write, isRESP3: isRESP3) }
        loop.record(current.command, outcome, startedAt: current.startedAt)
        if !isSilent { writeInOrder(outcome, write: { write(&$0, isRESP3) }) }
    }

    /// Writes behind the replies to all earlier commands.
    func writeInOrder(_ outcome: OperationOutcome = .ok, write: (inout ByteBuffer) -> Void) {
        if pending.isEmpty {
            let start = output.writerIndex
            write(&output)
            if outcome == .failed { shared.errors.count(output, from: start) }
        } else {
            let sequence = take(.custom, .none)
            let offset = pending.stash.writerIndex
            write(&pending.stash)
            if outcome == .failed { shared.errors.count(pending.stash, from: offset) }
            pending.stashed(sequence, from: offset)
        }
        markDirty()
    }

    func replyOK() {
        reply { output, _ in output.writeStaticString("+OK\r\n") }
    }

    func replyError(_ line: String) {
        reply(.failed) { output, _ in output.writeError(line) }
    }

    /// Answers a command that took its slot by `expectCustom`.
    ///
    /// Any thread.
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

    /// Like `finish`, with a service error as the reply.
    func fail(_ sequence: UInt64, _ error: ServiceError) {
        finish(sequence, .failed) { output, _ in output.writeError(error.respLine) }
    }

    private func finishHere(_ sequence: UInt64, _ outcome: OperationOutcome, _ write: (inout ByteBuffer, Bool) -> Void)
    {
        guard !isClosed, pending.contains(sequence) else { return }
        let slot = pending[sequence]
        settle(slot.access)
        emit(sequence, slot, outcome) { output in write(&output, slot.isRESP3) }
    }

    // MARK: Replies

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if loop.eventLoop.inEventLoop {
            receive(tag, reply)
        } else if mailbox.post(tag, reply) {
            loop.eventLoop.execute { self.openMailbox() }
        }
    }

    private func openMailbox() {
        var letters = ReplyMailbox.Letters()
        swap(&letters, &self.letters)
        mailbox.take(&letters)
        letters.bytes.withUnsafeBytes { bytes in
            for letter in letters.letters {
                var value: UnsafeRawBufferPointer?
                if letter.value.count >= 0 {
                    let end = letter.value.offset + letter.value.count
                    value = UnsafeRawBufferPointer(rebasing: bytes[letter.value.offset..<end])
                }
                receive(
                    letter.tag,
                    Reply(
                        letter.outcome,
                        version: letter.version,
                        expiresAt: letter.expiresAt,
                        integer: letter.integer,
                        value: value,
                        type: letter.type,
                        error: letter.error
                    )
                )
            }
        }
        // No budget counts what an idle connection keeps.
        if letters.bytes.capacity > 64 << 10 { letters.bytes = [] }
        self.letters = letters
    }

    private func receive(_ tag: UInt64, _ reply: borrowing Reply) {
        let sequence = tag >> 20
        guard !isClosed, pending.contains(sequence) else { return charges?.noteDropped(tag) ?? () }
        let slot = pending[sequence]
        if reply.outcome == .failed, let moved = moved(reply.error) {
            return receive(tag, .failed(moved))
        }
        if reply.outcome == .failed, let error = reply.error, error.code == .unknownOutcome, slot.changesNothing {
            return receive(tag, .failed(error.withoutEffect))
        }
        settle(slot.access)
        if reply.outcome == .failed { shared.reject(reply.error) }
        if reply.outcome == .failed, reply.error?.code == .overloaded, sendsMuch { rest() }
        if reply.outcome == .failed, listening != nil { distrustOwnWrites() }
        if reply.outcome == .failed, reply.error?.code == .permissionDenied { noteDenial(.key, of: Int(slot.command)) }
        if let aggregate = slot.aggregate {
            if slot.shape.isWhole { return finish(sequence, slot, aggregate, reply) }
            aggregate.take(part: Int(tag & 0xfffff), reply, bytesMax: shared.settings.outputBytesMax)
            if slot.shape == .values, sendsValuesEarly(aggregate, sequence, slot) { return }
            guard aggregate.remaining == 0 else { return }
            if slot.shape == .watched { watch.take(aggregate) }
            let outcome: OperationOutcome = aggregate.errorLine == nil ? .ok : .failed
            let now = shared.settings.now
            emit(sequence, slot, outcome) { $0.write(aggregate, as: slot.shape, isRESP3: slot.isRESP3, now: now) }
            return
        }
        if slot.source != nil {
            if reply.outcome == .result, reply.integer != 0 { return holdPart(sequence, reply) }
            longReplies.commandCount -= 1
        }
        let outcome = reply.operationOutcome
        if slot.isSilent { return emit(sequence, slot, outcome) { _ in } }
        if sequence == pending.head {
            let start = output.writerIndex
            output.write(reply, as: slot.shape, isRESP3: slot.isRESP3, now: shared.settings.now)
            if outcome != .ok { shared.errors.count(output, from: start) }
            pending.advance(&output)
        } else {
            let offset = pending.stash.writerIndex
            pending.stash.write(reply, as: slot.shape, isRESP3: slot.isRESP3, now: shared.settings.now)
            if outcome != .ok { shared.errors.count(pending.stash, from: offset) }
            pending.stashed(sequence, from: offset)
            pending.compactStash()
        }
        loop.record(slot.command, outcome, startedAt: slot.startedAt)
        markDirty()
        checkOutput()
    }

    /// Answers a command whose reply needs details from its aggregate.
    private func finish(
        _ sequence: UInt64,
        _ slot: PendingReply,
        _ aggregate: Aggregate,
        _ reply: borrowing Reply
    ) {
        let now = shared.settings.now
        emit(sequence, slot, reply.operationOutcome) { output in
            output.write(reply, as: slot.shape, aggregate, isRESP3: slot.isRESP3, now: now)
        }
    }

    private func settle(_ access: PendingReply.Access) {
        requestsInFlight -= 1
        switch access {
        case .none: break
        case .read: submitted.reads -= 1
        case .write: submitted.writes -= 1
        }
    }

    func emit(
        _ sequence: UInt64,
        _ slot: PendingReply,
        _ outcome: OperationOutcome,
        _ write: (inout ByteBuffer) -> Void
    ) {
        pending[sequence].aggregate = nil
        defer {
            if let capture = slot.aggregate?.capture, capture.hasTakenEffect {
                for action in capture.actions { action() }
            }
        }
        if sequence == pending.head {
            let start = output.writerIndex
            write(&output)
            shared.errors.count(output, from: start, slot)
            if slot.isSilent { output.moveWriterIndex(to: start) }
            pending.advance(&output)
        } else {
            let offset = pending.stash.writerIndex
            write(&pending.stash)
            shared.errors.count(pending.stash, from: offset, slot)
            if slot.isSilent { pending.stash.moveWriterIndex(to: offset) }
            pending.stashed(sequence, from: offset)
            pending.compactStash()
        }
        loop.record(slot.command, outcome, startedAt: slot.startedAt)
        markDirty()
        checkOutput()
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
}
