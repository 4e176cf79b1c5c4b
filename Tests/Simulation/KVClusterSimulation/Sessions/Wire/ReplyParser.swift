import NIOCore

/// Reads RESP2 replies from bytes that arrive in pieces, and gives their strings in `ShortForm`.
struct ReplyParser {
    /// No reply of a run comes near this size, so a longer one would never end.
    private static let bytesMax = 8 << 20

    private var buffer = ByteBuffer()
    /// The arrays that are still incomplete, outermost first.
    private var arrays: [(elements: [RedisReply], count: Int)] = []
    private var replyBytes = 0

    /// Whether a reply has begun but not ended.
    var isWithinReply: Bool { buffer.readableBytes > 0 || !arrays.isEmpty }

    mutating func append(_ bytes: ByteBuffer) {
        buffer.discardReadBytes()
        replyBytes += buffer.writeImmutableBuffer(bytes)
    }

    /// The next reply; nil if it is not complete yet.
    mutating func next() throws(SimulationViolation) -> RedisReply? {
        guard replyBytes < Self.bytesMax else { throw SessionInvariant.wire.violation("a reply does not end") }
        while let (token, size) = buffer.withUnsafeReadableBytes(Self.token) {
            buffer.moveReaderIndex(forwardBy: size)
            var finished: RedisReply?
            switch token {
            case .malformed(let line): throw SessionInvariant.wire.violation("cannot parse \(line.debugDescription)")
            case .array(let count): arrays.append(([], count))
            case .whole(let reply): finished = reply
            }
            while let reply = finished.take() {
                guard var array = arrays.popLast() else {
                    replyBytes = 0
                    return reply
                }
                array.elements.append(reply)
                if array.elements.count == array.count {
                    finished = .array(array.elements)
                } else {
                    arrays.append(array)
                }
            }
        }
        return nil
    }

    private enum Token {
        case whole(RedisReply)
        case array(count: Int)
        case malformed(String)
    }

    private static func token(_ bytes: UnsafeRawBufferPointer) -> (Token, size: Int)? {
        guard let end = bytes.firstIndex(of: UInt8(ascii: "\n")) else { return nil }
        guard end >= 2, bytes[end - 1] == UInt8(ascii: "\r") else { return (.malformed(""), end + 1) }
        let (line, start) = (String(decoding: bytes[1..<end - 1], as: UTF8.self), end + 1)
        switch (Unicode.Scalar(bytes[0]), Int(line)) {
        case ("+", _): return (.whole(.status(line)), start)
        case ("-", _): return (.whole(.error(line)), start)
        case (":", let number?): return (.whole(.integer(number)), start)
        case ("$", -1), ("*", -1): return (.whole(.null), start)
        case ("*", let count?) where count >= 0: return (count == 0 ? .whole(.array([])) : .array(count: count), start)
        case ("$", let count?) where count >= 0:
            guard bytes.count >= start + count + 2 else { return nil }
            guard bytes[start + count] == UInt8(ascii: "\r") else { return (.malformed(line), start) }
            let text = ShortForm.text(of: UnsafeRawBufferPointer(rebasing: bytes[start..<start + count]))
            return (.whole(.bulk(text)), start + count + 2)
        default: return (.malformed(line), start)
        }
    }
}

extension ByteBuffer {
    /// Writes a command whose words are in `ShortForm`, and returns the number of bytes.
    mutating func writeCommand(_ words: [String]) -> Int {
        let start = writerIndex
        writeString("*\(words.count)\r\n")
        for word in words {
            let bytes = ShortForm.bytes(of: word)
            writeString("$\(bytes.count)\r\n")
            writeBytes(bytes)
            writeString("\r\n")
        }
        return writerIndex - start
    }
}
