import KVBase
import KVRequests
import NIOCore

extension ByteBuffer {
    /// Converts the encoded result of a collection command, or one part of a long result, to RESP.
    mutating func writeResult(
        _ tokens: UnsafeRawBufferPointer,
        hasMore: Bool,
        as shape: ReplyShape,
        isRESP3: Bool,
        now: @Sendable () -> UInt64
    ) {
        let start = writerIndex
        var reader = ByteReader(tokens)
        // How many strings a flat listing still owes; nil for any other result.
        var owedCount: Int?
        do throws(DecodingError) {
            while !reader.isAtEnd {
                let (isFirst, token) = (reader.offset == 0, try reader.readToken())
                switch token {
                case .bytes: owedCount? -= 1
                case .array(let count), .set(let count): owedCount = isFirst ? count : nil
                case .map(let count): owedCount = isFirst ? 2 * count : nil
                default: owedCount = nil
                }
                write(token, as: shape, isRESP3: isRESP3, now: now)
            }
        } catch {
            moveWriterIndex(to: start)
            return writeError("ERR internal: the reply of a collection cannot be read")
        }
        // A logged transaction lists a damaged collection as earlier releases did, with a count that is wrong.
        guard let owedCount, owedCount != 0, !hasMore else { return }
        moveWriterIndex(to: start)
        writeError(ServiceError.damagedCollection.respLine)
    }

    @inline(__always)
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
