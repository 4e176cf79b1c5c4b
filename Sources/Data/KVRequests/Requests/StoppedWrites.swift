import KVBase

// The rule for pipelines: if kv fails a command for a reason of its own, the later writes to that command's keys do not
// run. See "Refused commands" in docs/design/core.md.

extension ServiceError {
    private static let stoppedText = "the write was not run"

    /// Whether the failure of a command with this error stops the later writes to its keys.
    ///
    /// A redirect or a missing login fails those writes in the same way. In a session, the client resolves an unknown
    /// outcome by sending the write again.
    package func stopsLaterWrites(inSession: Bool = false) -> Bool {
        !isCommandsOwn && code != .notLeader && code != .unauthenticated && !isOfStoppedWrite
            && !(inSession && code == .unknownOutcome)
    }

    /// Whether a write was stopped by an earlier failure.
    package var isOfStoppedWrite: Bool { message.hasPrefix(Self.stoppedText) }

    /// The error of a write that this failure has stopped.
    ///
    /// It has the same code if that code is retryable. A client then repeats both commands, or neither.
    package var stoppingWrite: ServiceError {
        // A forwarding node would resend a write with either of these two codes.
        let shown: Code = code == .moving || code == .unavailable ? .timeout : isRetryable ? code : .conflict
        let advice = "handle that error, and then send the write again"
        return ServiceError(shown, "\(Self.stoppedText), because an earlier command of this pipeline failed; \(advice)")
    }
}

extension RequestBatch {
    /// A write of this size can overfill its log entry.
    private static var largeWriteBytes: Int { 1 << 20 }

    /// Whether the last write can meet one of kv's limits while it is applied, when later writes are already logged.
    @inline(__always)
    package var lastMayMeetLimit: Bool {
        guard let item = items.last else { return false }
        if item.length >= Self.largeWriteBytes { return true }
        return withRequest(item) { Self.mayMeetLimit($0, item.operation) }
    }

    private static func mayMeetLimit(_ bytes: UnsafeRawBufferPointer, _ operation: Operation) -> Bool {
        switch operation {
        case .put, .delete, .expire: !RequestFlags(rawValue: bytes[1]).isDisjoint(with: [.returnPrevious, .uploaded])
        case .increment: false
        case .collectionWrite: mayMeetLimit(collectionWrite: bytes)
        case .inSession: mayMeetLimit(inSession: bytes)
        default: true
        }
    }

    private static func mayMeetLimit(collectionWrite bytes: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(bytes)
        guard let command = reader.readCollectionCommand() else { return true }
        switch command.reach {
        case .nothing: return command.changesBitmap || !(command.isQuick || command.mayTrim)
        case .one: return false
        case .countAfterKey: return reader.hasArgumentAfterKey()
        default: return true
        }
    }

    private static func mayMeetLimit(inSession bytes: UnsafeRawBufferPointer) -> Bool {
        guard case .inSession(_, let inner) = try? Request(bytes, from: .logged).body,
            let operation = inner.first.flatMap(Operation.init)
        else { return true }
        return mayMeetLimit(inner, operation)
    }
}
