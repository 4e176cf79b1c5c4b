import KVBase
import KVRequests

// The rows that record completed requests, so that a retry takes effect only once. docs/formats/tablet-rows.md
//
//   session   u8 1 · varint life · varint last used · varint lowest · varint forgotten ·
//             repeated: varint sequence · varint bytes
//   token     u8 1 · varint expires at · u64 hash of the request · reply
//
// Times are logged times in milliseconds since 1970.

/// The row keys of sessions, their results and idempotency tokens.
package enum RecordRows {
    static let sessionPrefix: [UInt8] = [TabletRows.internalPrefix, UInt8(ascii: "s")]
    package static let resultPrefix: [UInt8] = [TabletRows.internalPrefix, UInt8(ascii: "r")]
    package static let tokenPrefix: [UInt8] = [TabletRows.internalPrefix, UInt8(ascii: "t")]
    static let sessionKeyBytes = 10

    static func session(_ session: UInt64) -> [UInt8] { bigEndian(session, after: sessionPrefix) }

    static func result(_ session: UInt64, _ sequence: UInt64) -> [UInt8] {
        bigEndian(sequence, after: bigEndian(session, after: resultPrefix))
    }

    static func token(_ token: UnsafeRawBufferPointer) -> [UInt8] { tokenPrefix + [UInt8](token) }

    /// The row key of a blocked client's claim.
    ///
    /// Client ids are random, so clients cannot guess each other's keys.
    static func claim(of client: UInt64) -> [UInt8] {
        bigEndian(client, after: tokenPrefix + [0xff, UInt8(ascii: "c")])
    }

    /// The session id in a row key; nil for any other row.
    static func session(of key: [UInt8]) -> UInt64? {
        guard key.starts(with: sessionPrefix), key.count == sessionKeyBytes else { return nil }
        return key[2...].reduce(0) { $0 << 8 | UInt64($1) }
    }

    static func isSession(_ key: UnsafeRawBufferPointer) -> Bool {
        key.count == sessionKeyBytes && key.starts(with: sessionPrefix)
    }

    /// When a session or a token expires; 0 for any other row.
    static func expiry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(DecodingError) -> UInt64 {
        if isSession(key) { return try SessionRecord.expiry(of: value) }
        return key.starts(with: tokenPrefix) ? try TokenRecord(value).expiresAt : 0
    }

    /// Whether a row holds an expired session or an expired idempotency token.
    static func isExpired(
        _ key: [UInt8],
        _ value: UnsafeRawBufferPointer,
        at time: UInt64
    ) throws(DecodingError) -> Bool {
        if session(of: key) != nil { return try SessionRecord(value).isExpired(at: time) }
        if key.starts(with: tokenPrefix) { return try TokenRecord(value).expiresAt <= time }
        return false
    }

    private static func bigEndian(_ number: UInt64, after prefix: [UInt8]) -> [UInt8] {
        prefix + (0..<8).map { UInt8(truncatingIfNeeded: number >> (56 - 8 * UInt64($0))) }
    }
}

/// A session's state in one shard.
///
/// | the request's sequence number | what happens                                                  |
/// |-------------------------------|---------------------------------------------------------------|
/// | has a stored result           | the stored result is returned; the request does not run again |
/// | is below `lowest`             | unknown outcome: the client has declared the request finished |
/// | is at most `forgotten`        | unknown outcome: the request may have run before              |
/// | is any other number           | the request runs, and its result is stored                    |
struct SessionRecord {
    var lifeMilliseconds: UInt64
    /// The logged time of the session's last request to this shard.
    var lastUsed: UInt64
    /// The lowest sequence number whose result the client may still be waiting for.
    var lowest: UInt64 = 0
    /// The highest sequence number whose result was dropped for lack of room; 0 if none was.
    var forgotten: UInt64 = 0
    /// The sequence number and size of each stored result, sorted by sequence number.
    var results: [(sequence: UInt64, bytes: Int)] = []

    private static let version: UInt8 = 1

    init(lifeMilliseconds: UInt64, lastUsed: UInt64) {
        self.lifeMilliseconds = lifeMilliseconds
        self.lastUsed = lastUsed
    }

    init(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        guard try reader.readByte() == Self.version else {
            throw .invalid(offset: 0, what: "unknown version of a session record")
        }
        lifeMilliseconds = try reader.readVarint()
        lastUsed = try reader.readVarint()
        lowest = try reader.readVarint()
        forgotten = try reader.readVarint()
        while !reader.isAtEnd {
            let start = reader.offset
            let sequence = try reader.readVarint()
            let bytes = try reader.readVarint()
            guard sequence > (results.last?.sequence ?? 0) || results.isEmpty,
                bytes <= UInt64(SessionLimits.resultBytesMax), results.count < SessionLimits.resultsMax
            else { throw .invalid(offset: start, what: "result \(sequence)") }
            results.append((sequence, Int(bytes)))
        }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = [Self.version]
        bytes.append(varint: lifeMilliseconds)
        bytes.append(varint: lastUsed)
        bytes.append(varint: lowest)
        bytes.append(varint: forgotten)
        for result in results {
            bytes.append(varint: result.sequence)
            bytes.append(varint: UInt64(result.bytes))
        }
        return bytes
    }

    func isExpired(at time: UInt64) -> Bool { time >= lastUsed && time - lastUsed >= lifeMilliseconds }

    /// Reads the expiry time from a session's row, without decoding the stored results.
    static func expiry(of row: UnsafeRawBufferPointer) throws(DecodingError) -> UInt64 {
        var reader = ByteReader(row)
        guard try reader.readByte() == version else { return 0 }
        let (life, lastUsed) = (try reader.readVarint(), try reader.readVarint())
        return lastUsed + min(life, .max - lastUsed)
    }

    func hasResult(_ sequence: UInt64) -> Bool { results.contains { $0.sequence == sequence } }

    /// Records a result, and returns the sequence numbers whose results must be dropped.
    mutating func keep(_ sequence: UInt64, bytes: Int, lowestOutstanding: UInt64) -> [UInt64] {
        let position = results.firstIndex { $0.sequence > sequence } ?? results.count
        results.insert((sequence, bytes), at: position)
        lowest = max(lowest, lowestOutstanding)
        var dropped: [UInt64] = []
        var total = results.reduce(0) { $0 + $1.bytes }
        while let first = results.first {
            if first.sequence >= lowest {
                if Limit.sessionResults.admits(results.count), Limit.sessionResultBytes.admits(total) { break }
                forgotten = max(forgotten, first.sequence)
            }
            dropped.append(first.sequence)
            total -= first.bytes
            results.removeFirst()
        }
        return dropped
    }
}

/// The stored outcome of a request with an idempotency token.
///
/// SAFETY: `reply` is a view into the row.
struct TokenRecord {
    var expiresAt: UInt64
    /// The hash of the request that used the token.
    var hash: UInt64
    var reply: UnsafeRawBufferPointer

    private static let version: UInt8 = 1

    init(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        guard try reader.readByte() == Self.version else {
            throw .invalid(offset: 0, what: "unknown version of a token record")
        }
        expiresAt = try reader.readVarint()
        hash = try reader.readLittleEndian()
        reply = try reader.readBytes(reader.remaining)
    }

    static func encoded(expiresAt: UInt64, hash: UInt64, reply: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = [version]
        bytes.append(varint: expiresAt)
        bytes.append(littleEndian: hash)
        return bytes + reply
    }
}
