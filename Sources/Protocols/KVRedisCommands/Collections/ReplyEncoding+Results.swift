import KVBase
import KVRequests
import NIOCore

extension ByteBuffer {
    /// Converts the encoded result of a collection command, or one part of a long result, to RESP.
    mutating func writeResult(
        _ tokens: UnsafeRawBufferPointer,
        as shape: ReplyShape,
        isRESP3: Bool,
        now: @Sendable () -> UInt64
    ) {
        let start = writerIndex
        var reader = ByteReader(tokens)
        do throws(DecodingError) {
            while !reader.isAtEnd { write(try reader.readToken(), as: shape, isRESP3: isRESP3, now: now) }
        } catch {
            moveWriterIndex(to: start)
            writeError("ERR internal: the reply of a collection cannot be read")
        }
    }

    private mutating func write(_ token: ResultToken, as shape: ReplyShape, isRESP3: Bool, now: @Sendable () -> UInt64)
    {
        switch token {
        case .null: writeNull(isRESP3: isRESP3)
        case .nullArray: writeNullArray(isRESP3: isRESP3)
        case .ok: writeSimple("OK")
        case .pair: if isRESP3 { writeArrayHead(2) }
        case .integer(let number): writeNumber(number)
        case .bytes(let bytes): writeBulk(bytes)
        case .score(let score):
            if isRESP3 { writeString(",\(ScoreText.write(score))\r\n") } else { writeBulk(ScoreText.write(score)) }
        case .decimal(let text):
            if isRESP3 { writeString(",\(String(decoding: text, as: UTF8.self))\r\n") } else { writeBulk(text) }
        case .array(let count): writeArrayHead(count)
        case .map(let count): writeMapHead(count, isRESP3: isRESP3)
        case .set(let count): writeSetHead(count, isRESP3: isRESP3)
        case .table(let count): if isRESP3 { writeMapHead(count, isRESP3: true) } else { writeArrayHead(count) }
        case .row: if !isRESP3 { writeArrayHead(2) }
        case .pairs(let count): writeArrayHead(isRESP3 ? count : 2 * count)
        // Redis rounds a hash field's expiry up to whole seconds.
        case .moment(let milliseconds): writeNumber(shape.show(milliseconds, now: now, halfway: 1))
        }
    }
}
