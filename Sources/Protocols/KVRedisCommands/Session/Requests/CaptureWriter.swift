import KVRequests
import NIOCore

/// Matches the replies to captured requests with their commands, and writes each command's reply.
struct CaptureWriter {
    private let parts: [Capture.Part]
    private let notesErrors: Bool
    private let isRESP3: Bool
    private let time: UInt64
    private var index = 0
    private var taken = 0
    private var aggregate: Aggregate?
    private var hasSurplus = false
    /// The offsets of the errors among a transaction's replies.
    private(set) var errorOffsets: [Int] = []

    init(_ capture: Capture, isRESP3: Bool, time: UInt64) {
        (parts, notesErrors, self.isRESP3, self.time) = (capture.parts, !capture.isSingle, isRESP3, time)
    }

    /// Takes the reply to the next request.
    mutating func take(_ reply: borrowing Reply, to output: inout ByteBuffer) {
        if let aggregate { return take(reply, into: aggregate, to: &output) }
        writeAnswers(to: &output)
        guard index < parts.count else {
            hasSurplus = true
            return
        }
        let (shape, start, time) = (parts[index].shape, output.writerIndex, time)
        if let detail = parts[index].detail {
            output.write(reply, as: shape, detail, isRESP3: isRESP3) { time }
        } else if shape == .sum || shape == .values || shape == .allOK {
            let first = Aggregate(parts: parts[index].requests, keepsValues: shape == .values)
            aggregate = first
            return take(reply, into: first, to: &output)
        } else {
            output.write(reply, as: shape, isRESP3: isRESP3) { time }
        }
        endPart(in: output, from: start)
    }

    /// Takes one of a command's several replies, and writes the command's reply after the last.
    private mutating func take(_ reply: borrowing Reply, into replies: Aggregate, to output: inout ByteBuffer) {
        // The transaction or script has already limited the size of these replies.
        replies.take(part: taken, reply, bytesMax: .max)
        taken += 1
        guard replies.remaining == 0 else { return }
        let (start, time) = (output.writerIndex, time)
        output.write(replies, as: parts[index].shape, isRESP3: isRESP3) { time }
        (aggregate, taken) = (nil, 0)
        endPart(in: output, from: start)
    }

    /// Writes the remaining immediate replies; returns false if the replies did not match the requests.
    mutating func finish(to output: inout ByteBuffer) -> Bool {
        writeAnswers(to: &output)
        return !hasSurplus && index == parts.count
    }

    /// Writes the stored replies of commands that were answered immediately, up to the next command that was not.
    private mutating func writeAnswers(to output: inout ByteBuffer) {
        while index < parts.count, let answer = parts[index].answer {
            let start = output.writerIndex
            if parts[index].isTime { output.writeTime(milliseconds: time) } else { output.writeImmutableBuffer(answer) }
            endPart(in: output, from: start)
        }
    }

    private mutating func endPart(in output: ByteBuffer, from start: Int) {
        index += 1
        if notesErrors, output.getInteger(at: start, as: UInt8.self) == UInt8(ascii: "-") { errorOffsets.append(start) }
    }
}
