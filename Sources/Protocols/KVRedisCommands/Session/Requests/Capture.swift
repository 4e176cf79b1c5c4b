import KVBase
import KVRequests
import NIOCore

/// Records how to build the replies for commands inside EXEC, KV.SESSION or a script.
///
/// The requests of such commands are not submitted individually. Used only on the thread that runs its session.
final class Capture {
    /// One command.
    struct Part {
        var shape: ReplyShape
        /// The number of the command's requests; 0 if it was answered immediately.
        var requests: Int
        /// Additional data that some reply shapes need to encode the reply.
        var detail: Aggregate?
        /// The encoded reply of a command that was answered immediately.
        var answer: ByteBuffer?
        /// Whether the command is TIME, whose `answer` is replaced with the time at which its transaction ran.
        var isTime = false
    }

    private(set) var parts: [Part] = []
    /// The total size of the immediate replies.
    private var answerBytes = 0
    /// The number of WATCH conditions that precede the commands' requests.
    var checks = 0
    /// Whether one of those conditions is an `Absence`.
    var checksAbsence = false
    /// Whether there is one command, whose reply is not wrapped in an array.
    var isSingle = false
    /// Whether all requests only read, even if they go through the log.
    var changesNothing = false
    /// Whether the commands only read, so that they were not tried for size limits before they ran.
    var onlyReads = false
    /// Whether one of the commands is XREAD, which would end its reply early in the log.
    var readsStreams = false
    /// Whether one of the commands is known to use several groups.
    var spansGroups = false
    /// The digests of the scripts whose sources the requests carry.
    var scripts: Set<String> = []
    /// Whether a script relies on the source of an earlier call.
    var sharesSources = false
    /// An error that is not a command's own; if it is set, none of the requests may be submitted.
    private(set) var refusal: RESPError?
    /// The closures to run after the commands have taken effect.
    var actions: [@Sendable () -> Void] = []
    /// The positions in `actions` of those that a retry must not repeat, because they reach beyond the connection.
    var unrepeatableActions: Set<Int> = []
    /// The commands of a transaction whose messages this node is to publish, each with its position in `actions`.
    var messages: [(action: Int, words: [[UInt8]])] = []
    /// How many of the parts the client has not sent; they write no reply.
    var hiddenCount = 0
    /// Whether the request is in a KV.SESSION, so that its reply may be that of an earlier attempt.
    var isInSession = false
    /// Whether the reply is that of an earlier attempt.
    fileprivate var isReplay = false
    /// Whether the service has reported success.
    fileprivate var hasTakenEffect = false
    /// The offsets of the errors among the written replies, for INFO errorstats.
    fileprivate(set) var errorOffsets: [Int] = []

    /// Records a command that makes requests, and returns a placeholder tag for them.
    func expect(_ shape: ReplyShape, _ requests: Int, _ detail: Aggregate?) -> UInt64 {
        parts.append(Part(shape: shape, requests: requests, detail: detail))
        return 0
    }

    /// Forgets the command that a script has run, so that this object can record the next one.
    func reuse() {
        parts.removeAll(keepingCapacity: true)
        if !actions.isEmpty { (actions, unrepeatableActions) = ([], []) }
        (answerBytes, refusal) = (0, nil)
    }

    /// Runs the deferred actions, if the reply that was written reported success; returns whether there were any.
    func runActions() -> Bool {
        guard hasTakenEffect, !actions.isEmpty else { return false }
        for (position, action) in actions.enumerated() where !isReplay || !unrepeatableActions.contains(position) {
            action()
        }
        return true
    }

    /// A read's error that is not its own; nothing has to be undone, but the deferred actions must not run.
    fileprivate func refusedRead(in reply: borrowing Reply) -> ServiceError? {
        guard onlyReads, !actions.isEmpty else { return nil }
        var refused: ServiceError?
        try? ReplyFormat.decode(reply.value ?? .empty) { _, part in if refused == nil { refused = part.refusal } }
        return refused
    }

    /// Learns from the reply how many keys were watched, because an earlier attempt may have watched other keys.
    fileprivate func adopt(attemptOf reply: borrowing Reply) {
        var count = 0
        try? ReplyFormat.decode(reply.value ?? .empty) { _, _ in count += 1 }
        checks = max(0, count - parts.reduce(0) { $0 + $1.requests })
        isReplay = reply.integer == SessionStamp.replayMark
    }

    /// Marks the last command as TIME.
    func noteTime() { parts[parts.count - 1].isTime = !isSingle }

    /// Records an immediate reply.
    func reply(_ write: (inout ByteBuffer, Bool) -> Void, isRESP3: Bool) {
        if answerBytes > SessionLimits.transactionReplyBytesMax {
            refusal = .line("ERR the transaction's replies are too long; split it")
        }
        var answer = ByteBuffer()
        write(&answer, isRESP3)
        answerBytes += answer.readableBytes
        parts.append(Part(shape: .custom, requests: 0, answer: answer))
    }

    /// Records the error that a command's handler has thrown.
    func fail(_ error: RESPError) {
        if !error.isCommandsOwn { refusal = error }
        reply({ output, _ in output.writeError(error.text) }, isRESP3: false)
    }
}

extension ByteBuffer {
    /// Splits a transaction's reply, and writes one reply for each of its commands.
    mutating func write(
        _ reply: borrowing Reply,
        _ capture: Capture,
        isRESP3: Bool,
        now: @Sendable () -> UInt64
    ) {
        if reply.outcome == .failed { return writeError(reply.errorLine) }
        if reply.outcome == .conditionFailed { return writeNullArray(isRESP3: isRESP3) }
        if let error = capture.refusedRead(in: reply) { return writeError(error.respLine) }
        capture.hasTakenEffect = true
        if capture.isInSession { capture.adopt(attemptOf: reply) }
        let start = writerIndex
        if !capture.isSingle { writeArrayHead(capture.parts.count - capture.hiddenCount) }
        // All commands see one time. The coordinator reports the time at which it ran them.
        let time = reply.integer > SessionStamp.replayMark ? UInt64(reply.integer) : now()
        var writer = CaptureWriter(capture, isRESP3: isRESP3, time: time)
        let decoded: Void? = try? ReplyFormat.decode(reply.value ?? .empty) { tag, reply in
            if tag >= UInt64(capture.checks) { writer.take(reply, to: &self) }
        }
        if decoded != nil, writer.finish(to: &self) {
            capture.errorOffsets = writer.errorOffsets
        } else {
            moveWriterIndex(to: start)
            writeError("ERR internal: the transaction's replies cannot be read")
        }
    }

    mutating func writeTime(milliseconds: UInt64) {
        writeArrayHead(2)
        writeBulk(String(milliseconds / 1_000))
        writeBulk(String(milliseconds % 1_000 * 1_000))
    }
}
