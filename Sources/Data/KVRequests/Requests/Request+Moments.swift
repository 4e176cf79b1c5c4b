import KVBase

// Requests and replies give expiry times ("moments") in real time. A group's logged time may be ahead of real time
// (docs/design/core.md, "Reads, time and leases"). Moments are shifted when a request enters the log, and shifted back
// in its reply.

extension Request {
    /// The granularity of time shifts for requests that have an idempotency token.
    ///
    /// A retry must encode to the same bytes as the first attempt, so the shift is rounded up to whole minutes.
    private static let tokenStepMilliseconds: Int64 = 60_000

    /// Returns a copy of an encoded write with its absolute times shifted by a signed offset.
    ///
    /// Returns nil if the write contains no absolute times.
    package static func movingMoments(of bytes: UnsafeRawBufferPointer, by milliseconds: Int64) -> [UInt8]? {
        // Ignore decoding errors here; a malformed request is refused when it is applied.
        try? moved(bytes, milliseconds)
    }

    private static func moved(
        _ bytes: UnsafeRawBufferPointer,
        _ milliseconds: Int64
    ) throws(DecodingError) -> [UInt8]? {
        var reader = ByteReader(bytes)
        let operation = Operation(rawValue: try reader.readByte())
        // Skip the flags and the slot.
        _ = try reader.readBytes(3)
        _ = try reader.readLengthPrefixed()
        var distance = milliseconds
        switch operation {
        case .put:
            _ = try readCondition(&reader)
            return try movedExpiry(&reader, of: bytes, milliseconds)
        case .expire: return try movedExpiry(&reader, of: bytes, milliseconds)
        case .collectionWrite: return try movedCollection(&reader, of: bytes, milliseconds)
        case .transaction: return try movedTransaction(&reader, of: bytes, milliseconds)
        case .inSession:
            _ = try reader.readBytes(8)
            _ = try reader.readVarint()
            _ = try reader.readVarint()
        case .once:
            _ = try reader.readLengthPrefixed()
            _ = try reader.readVarint()
            let steps = (milliseconds.magnitude + tokenStepMilliseconds.magnitude - 1) / tokenStepMilliseconds.magnitude
            distance = Int64(clamping: steps) * tokenStepMilliseconds * milliseconds.signum()
        default: return nil
        }
        let start = reader.offset
        guard let inner = try moved(try reader.readBytes(reader.remaining), distance) else { return nil }
        return Array(bytes[..<start]) + inner
    }

    private static func movedExpiry(
        _ reader: inout ByteReader,
        of bytes: UnsafeRawBufferPointer,
        _ milliseconds: Int64
    ) throws(DecodingError) -> [UInt8]? {
        guard try reader.readByte() == RequestBatch.expiryAt else { return nil }
        var made = Array(bytes[..<reader.offset])
        let moment = try reader.readVarint()
        // Do not shift a time that is too far in the future, so that it is still rejected. Clamp other times to at
        // least 1, because 0 means "never expires".
        let isTooFar = moment > StoredValue.expiryMax - milliseconds.magnitude
        made.append(varint: isTooFar ? moment : UInt64(max(1, Int64(moment) + milliseconds)))
        return made + bytes[reader.offset...]
    }

    /// Shifts the times of a collection request by recording the offset in its `millisecondsAhead` field.
    ///
    /// The request's arguments are left unchanged.
    private static func movedCollection(
        _ reader: inout ByteReader,
        of bytes: UnsafeRawBufferPointer,
        _ milliseconds: Int64
    ) throws(DecodingError) -> [UInt8]? {
        guard CollectionCommand(rawValue: try reader.readByte())?.namesMoments == true else { return nil }
        _ = try reader.readByte()
        var made = Array(bytes[..<reader.offset])
        let ahead = Int64(min(try reader.readVarint(), 1 << 62))
        made.append(varint: UInt64(max(0, ahead &+ milliseconds)))
        return made + bytes[reader.offset...]
    }

    private static func movedTransaction(
        _ reader: inout ByteReader,
        of bytes: UnsafeRawBufferPointer,
        _ milliseconds: Int64
    ) throws(DecodingError) -> [UInt8]? {
        var made = Array(bytes[..<reader.offset])
        var isChanged = false
        while !reader.isAtEnd {
            let request = try reader.readLengthPrefixed()
            let changed = try moved(request, milliseconds)
            if let changed { made.append(lengthPrefixed: changed) } else { made.append(lengthPrefixed: request) }
            isChanged = isChanged || changed != nil
        }
        return isChanged ? made : nil
    }

    /// Whether an encoded request is a transaction, possibly wrapped in a session or an idempotency token.
    package static func isTransaction(_ bytes: UnsafeRawBufferPointer) -> Bool {
        // Every write is checked, so rule out most of them without decoding them.
        switch bytes.first {
        case Operation.transaction.rawValue, Operation.inSession.rawValue, Operation.once.rawValue: break
        default: return false
        }
        // Ignore decoding errors here; a malformed request is refused when it is applied.
        guard let request = try? Request(bytes, from: .logged) else { return false }
        return switch request.body {
        case .transaction: true
        case .inSession(_, let inner), .once(_, _, let inner): isTransaction(inner)
        default: false
        }
    }
}

extension Reply {
    /// Calls `body` with a copy of this reply in which all absolute times are earlier by the given amount.
    ///
    /// For a transaction, the times in the nested replies are shifted too.
    package func movingMoments(
        earlierBy milliseconds: UInt64,
        isOfTransaction: Bool,
        _ body: (borrowing Reply) -> Void
    ) {
        var moved = self
        if expiresAt > 0 { moved.expiresAt = max(expiresAt, milliseconds + 1) - milliseconds }
        guard outcome == .result || (isOfTransaction && outcome == .done), let value else { return body(moved) }
        var replies: [UInt8] = []
        do throws(DecodingError) {
            if outcome == .result {
                replies = try Self.movingMoments(inResult: value, earlierBy: milliseconds)
            } else {
                try ReplyFormat.decode(value) { tag, reply in
                    reply.movingMoments(earlierBy: milliseconds, isOfTransaction: false) {
                        ReplyFormat.append($0, tag: tag, to: &replies)
                    }
                }
            }
        } catch {
            // Pass a malformed reply on; the receiver reports the error when decoding it.
            return body(moved)
        }
        replies.withUnsafeBytes {
            moved.value = $0
            body(moved)
        }
    }

    private static func movingMoments(
        inResult bytes: UnsafeRawBufferPointer,
        earlierBy distance: UInt64
    ) throws(DecodingError) -> [UInt8] {
        var (reader, moved) = (ByteReader(bytes), [UInt8]())
        while !reader.isAtEnd {
            var token = try reader.readToken()
            if case .moment(let moment) = token, moment > 0 {
                token = .moment(milliseconds: max(moment, distance + 1) - distance)
            }
            moved.append(token: token)
        }
        return moved
    }
}
