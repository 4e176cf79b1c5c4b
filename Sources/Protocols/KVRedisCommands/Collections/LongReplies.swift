import KVAccess
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// Replies that come in parts.
///
/// The next part is asked for only when the client has taken the one before, so a reply of any length needs little memory.
struct LongReplies {
    struct Part {
        /// The part, encoded, until it is its turn.
        var bytes: ByteBuffer
        /// The number of the next part; 0 after the last one.
        var next: Int64
    }

    /// A connection has at most this many unanswered commands whose replies can be long, because each first part is held.
    static let commandsMax = 16

    var commandCount = 0
    /// The tag behind the last value that an unfinished MGET has written.
    var sentTag: UInt64 = 0
    /// By the number of their commands.
    private var parts: [UInt64: Part] = [:]
    private(set) var heldBytes = 0

    var isEmpty: Bool { parts.isEmpty }

    mutating func hold(_ part: Part, for sequence: UInt64) {
        parts[sequence] = part
        heldBytes += part.bytes.readableBytes
    }

    mutating func take(_ sequence: UInt64) -> Part? {
        guard let part = parts.removeValue(forKey: sequence) else { return nil }
        heldBytes -= part.bytes.readableBytes
        return part
    }
}

extension RESPConnection {
    /// Takes a part of a command's reply.
    func holdPart(_ sequence: UInt64, _ reply: borrowing Reply) {
        var part = LongReplies.Part(bytes: ByteBuffer(), next: reply.integer)
        let slot = pending[sequence]
        part.bytes.write(reply, as: slot.shape, isRESP3: slot.isRESP3, now: shared.settings.now)
        longReplies.hold(part, for: sequence)
        markDirty()
        checkOutput()
    }

    /// Sends the waiting part of the oldest command if the socket takes it, and asks for the next.
    func continueLongReply() {
        let sequence = pending.head
        guard isWritable, let part = longReplies.take(sequence) else { return }
        let slot = pending[sequence]
        guard part.next != 0, let source = slot.source else {
            longReplies.commandCount -= 1
            return emit(sequence, slot, .ok) { $0.writeImmutableBuffer(part.bytes) }
        }
        if !slot.isSilent { output.writeImmutableBuffer(part.bytes) }
        markDirty()
        var batch = RequestBatch()
        batch.readOn(part.next, source.slot, tag: 0, consistency: source.consistency)
        let sink = GatheringSink(count: 1) { [self] results in
            loop.eventLoop.executeFairly { [self] in receivePart(results[0], of: sequence) }
        }
        service.submit(batch, to: sink)
    }

    private func receivePart(_ result: Result<OwnedReply, ServiceError>, of sequence: UInt64) {
        guard !isClosed else { return }
        switch result {
        case .success(let part): part.lend { holdPart(sequence, $0) }
        case .failure(let error): abandonReply(because: error.message)
        }
    }

    /// Closes the connection: the length of the reply has been sent, and RESP cannot take it back.
    func abandonReply(because reason: String) {
        guard ending != .cut else { return }
        shared.logger.warning(
            "client disconnected: a long reply could not be completed",
            metadata: .keys([.client: "\(info.id)", .error: reason])
        )
        (isClosing, ending) = (true, .cut)
        // Deferred, because a command may be running.
        loop.eventLoop.execute { self.closeNow() }
    }
}
