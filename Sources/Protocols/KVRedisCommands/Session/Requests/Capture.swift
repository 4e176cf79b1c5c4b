import KVRequests
import NIOCore

/// Gathers what commands would have sent and answered, so that they become one request: EXEC and KV.SESSION.
///
/// Owned by its connection, touched on the connection's event loop only.
final class Capture {
    /// One command.
    struct Part {
        var shape: ReplyShape
        /// How many requests it made; 0 where it was answered at once.
        var requests: Int
        /// What its reply is written with, beyond the shape.
        var detail: Aggregate?
        /// Its answer, where it has one already.
        var answer: ByteBuffer?
    }

    private(set) var parts: [Part] = []
    /// How long the answers are that were there at once.
    private var answerBytes = 0
    /// How many conditions stand before the commands' requests.
    var checks = 0
    /// Whether the reply is the only command's and no array.
    var isSingle = false
    /// Whether all requests only read, even if they go through the log.
    var changesNothing = false
    /// Run once the commands have taken effect.
    var actions: [@Sendable () -> Void] = []
    /// Whether a reply that says so has been written.
    fileprivate(set) var hasTakenEffect = false
    /// Where errors stand among the replies, once they are written: for INFO errorstats.
    fileprivate(set) var errorOffsets: [Int] = []

    /// Takes down a command that makes requests.
    /// - Returns: a tag for them, which does not matter.
    func expect(_ shape: ReplyShape, _ requests: Int, _ detail: Aggregate?) -> UInt64 {
        parts.append(Part(shape: shape, requests: requests, detail: detail))
        return 0
    }

    /// Takes down a command's answer; past the bound for all of them an error in its place.
    func reply(_ write: (inout ByteBuffer, Bool) -> Void, isRESP3: Bool) {
        var answer = ByteBuffer()
        if answerBytes <= SessionLimits.transactionReplyBytesMax {
            write(&answer, isRESP3)
            answerBytes += answer.readableBytes
        } else {
            answer.writeError("ERR the transaction's replies are too long")
        }
        parts.append(Part(shape: .custom, requests: 0, answer: answer))
    }
}

extension ByteBuffer {
    /// Writes the reply to a transaction as the replies to its commands.
    mutating func write(
        _ reply: borrowing Reply,
        _ capture: Capture,
        isRESP3: Bool,
        now: @Sendable () -> UInt64
    ) {
        if reply.outcome == .failed { return writeError(reply.errorLine) }
        if reply.outcome == .conditionFailed { return writeNullArray(isRESP3: isRESP3) }
        capture.hasTakenEffect = true
        let start = writerIndex
        if !capture.isSingle { writeArrayHead(capture.parts.count) }
        var writer = PartWriter(capture, isRESP3: isRESP3)
        do throws(DecodingFailure) {
            try writer.write(reply.value, to: &self, now: now)
            if !capture.isSingle { capture.errorOffsets = writer.errorOffsets }
        } catch {
            moveWriterIndex(to: start)
            writeError("ERR internal: the transaction's replies cannot be read")
        }
    }
}

/// The replies of a transaction are not what its requests ask for.
private struct DecodingFailure: Error {}

/// Goes through the parts of a transaction while its replies come.
private struct PartWriter {
    private let parts: [Capture.Part]
    private let checks: Int
    private let isRESP3: Bool
    private var index = 0
    private var taken = 0
    private var aggregate: Aggregate?
    /// Where errors were written.
    private(set) var errorOffsets: [Int] = []

    init(_ capture: Capture, isRESP3: Bool) {
        parts = capture.parts
        checks = capture.checks
        self.isRESP3 = isRESP3
    }

    mutating func write(
        _ bytes: UnsafeRawBufferPointer?,
        to output: inout ByteBuffer,
        now: @Sendable () -> UInt64
    ) throws(DecodingFailure) {
        var isWhole = true
        do {
            try ReplyFormat.decode(bytes ?? UnsafeRawBufferPointer(start: nil, count: 0)) { tag, reply in
                if tag < UInt64(checks) { return }
                writeAnswers(to: &output)
                guard index < parts.count else {
                    isWhole = false
                    return
                }
                take(reply, to: &output, now)
            }
        } catch {
            throw DecodingFailure()
        }
        writeAnswers(to: &output)
        guard isWhole, index == parts.count else { throw DecodingFailure() }
    }

    /// Writes the answers that were there before.
    private mutating func writeAnswers(to output: inout ByteBuffer) {
        while index < parts.count, let answer = parts[index].answer {
            let start = output.writerIndex
            output.writeImmutableBuffer(answer)
            noteError(in: output, from: start)
            index += 1
        }
    }

    private mutating func noteError(in output: ByteBuffer, from start: Int) {
        if output.getInteger(at: start, as: UInt8.self) == UInt8(ascii: "-") { errorOffsets.append(start) }
    }

    private mutating func take(_ reply: borrowing Reply, to output: inout ByteBuffer, _ now: @Sendable () -> UInt64) {
        let part = parts[index]
        let start = output.writerIndex
        defer { if output.writerIndex > start { noteError(in: output, from: start) } }
        if let detail = part.detail {
            output.write(reply, as: part.shape, detail, isRESP3: isRESP3, now: now)
            index += 1
        } else if part.shape == .sum || part.shape == .values || part.shape == .allOK {
            let aggregate =
                aggregate ?? Aggregate(parts: part.requests, keepsValues: part.shape == .values)
            // The transaction or the script has bounded these replies already.
            aggregate.take(part: taken, reply, bytesMax: .max)
            taken += 1
            self.aggregate = aggregate
            guard aggregate.remaining == 0 else { return }
            output.write(aggregate, as: part.shape, isRESP3: isRESP3, now: now)
            self.aggregate = nil
            taken = 0
            index += 1
        } else {
            output.write(reply, as: part.shape, isRESP3: isRESP3, now: now)
            index += 1
        }
    }
}
