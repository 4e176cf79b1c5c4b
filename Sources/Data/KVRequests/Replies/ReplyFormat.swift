package import KVBase

// The encoding of replies for other nodes, for transactions and for a session's retries. docs/formats/proxy.md
//
//   repeated: varint tag · u8 outcome · u8 flags · varint version · varint expiry · i64 integer
//             [· varint length · value] [· text code · text message] [· varint leader]
//   flags     1 value · 2 error · 4 leader (only with error) · 8, 16, 32 the ValueType
//   text      varint length · UTF-8

package enum ReplyFormat {
    static let hasValue: UInt8 = 1
    static let hasError: UInt8 = 2
    static let hasLeader: UInt8 = 4
    static let knownFlags: UInt8 = 63
    static let typeShift: UInt8 = 3

    package static func append(_ reply: borrowing Reply, tag: UInt64, to bytes: inout [UInt8]) {
        var flags = reply.type.rawValue << typeShift
        if reply.value != nil { flags |= hasValue }
        if let error = reply.error { flags |= hasError | (error.leader == nil ? 0 : hasLeader) }
        bytes.append(varint: tag)
        bytes.append(reply.outcome.rawValue)
        bytes.append(flags)
        bytes.append(varint: reply.version)
        bytes.append(varint: reply.expiresAt)
        bytes.append(littleEndian: reply.integer)
        if let value = reply.value { bytes.append(lengthPrefixed: value) }
        if let error = reply.error {
            bytes.append(lengthPrefixed: Array(error.code.rawValue.utf8))
            bytes.append(lengthPrefixed: Array(error.message.utf8))
            if let leader = error.leader { bytes.append(varint: leader.rawValue) }
        }
    }

    /// Decodes replies one by one, as views into `bytes`.
    ///
    /// - Throws: at the first malformed reply, after the earlier ones were delivered.
    package static func decode(
        _ bytes: UnsafeRawBufferPointer,
        _ body: (_ tag: UInt64, _ reply: borrowing Reply) -> Void
    ) throws(DecodingError) {
        _ = try decode(bytes, countMax: .max, body)
    }

    /// Like `decode`, for the first `countMax` replies; returns the number of their bytes.
    package static func decode(
        _ bytes: UnsafeRawBufferPointer,
        countMax: Int,
        _ body: (_ tag: UInt64, _ reply: borrowing Reply) -> Void
    ) throws(DecodingError) -> Int {
        var (reader, count) = (ByteReader(bytes), 0)
        while !reader.isAtEnd, count < countMax {
            count += 1
            let tag = try reader.readVarint()
            let start = reader.offset
            let number = try reader.readByte()
            guard let outcome = Reply.Outcome(rawValue: number) else {
                throw .invalid(offset: start, what: "outcome \(number)")
            }
            let flags = try reader.readByte()
            let carriesError = flags & hasError != 0
            guard flags & ~knownFlags == 0, carriesError == (outcome == .failed),
                carriesError || flags & hasLeader == 0, let type = ValueType(rawValue: flags >> typeShift)
            else { throw .invalid(offset: start + 1, what: "reply flags \(flags)") }
            var reply = Reply(outcome, version: try reader.readVarint(), expiresAt: try reader.readVarint())
            reply.type = type
            reply.integer = try reader.readLittleEndian()
            if flags & hasValue != 0 { reply.value = try reader.readLengthPrefixed() }
            if carriesError {
                let code = ServiceError.Code(rawValue: try text(&reader))
                let message = try text(&reader)
                let leader = flags & hasLeader != 0 ? NodeID(try reader.readVarint()) : nil
                reply.error = ServiceError(code, message, leader: leader)
            }
            body(tag, reply)
        }
        return reader.offset
    }

    private static func text(_ reader: inout ByteReader) throws(DecodingError) -> String {
        // Repair invalid UTF-8 instead of failing, because the text is only for display.
        String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
    }
}
