package import KVBase

// These numbers appear in the log and on the wire, so never change or reuse one.

/// A kind of change to a key; the cases are named after Redis's keyspace events.
package enum KeyEvent: UInt8, Sendable, CaseIterable {
    case del = 1
    case expire, persist, renameFrom, renameTo, moveFrom, moveTo, copyTo, restore
    case expired = 16
    case new = 17
    /// One or more databases were flushed.
    ///
    /// Each shard reports this event. Its key field holds a little-endian `DatabaseSet`.
    case flush = 18
    case evicted = 19
    case set = 32
    case setrange, incrby, incrbyfloat, append, setbit, pfadd
    case lpush = 48
    case rpush, lpop, rpop, linsert, lset, lrem, ltrim, sortstore
    case sadd = 64
    case srem, spop, sinterstore, sunionstore, sdiffstore
    case hset = 80
    case hdel, hincrby, hincrbyfloat, hexpire, hpersist, hexpired
    case zadd = 96
    case zincr, zrem, zremrangebyscore, zremrangebyrank, zremrangebylex, zpopmin, zpopmax
    case zrangestore, zinterstore, zunionstore, zdiffstore, georadiusstore, geosearchstore
    case xadd = 112
    case xtrim, xdel, xsetid, xgroupCreate, xgroupSetid, xgroupDestroy, xgroupCreateconsumer
    case xgroupDelconsumer

    /// The event's name as it appears in keyspace notifications.
    package var name: String { Self.names[Int(rawValue)] }

    /// Names indexed by raw value; deriving a name for each event would be too slow.
    private static let names = (0...UInt8.max).map { number in
        guard let event = KeyEvent(rawValue: number) else { return "" }
        let separator = event.eventClass == "t" ? "-" : "_"
        return "\(event)".map { $0.isUppercase ? separator + $0.lowercased() : String($0) }.joined()
    }

    /// The letter that enables the event in `notify-keyspace-events`; nil if Redis has no such notification.
    package var eventClass: Character? {
        switch self {
        case .expired: "x"
        case .evicted: "e"
        case .new: "n"
        case .flush: nil
        default: Array("g $lshzt")[Int(rawValue / 16)]
        }
    }
}

/// Events in the order in which they happened, each with its stored key.
///
/// The bytes are `repeated: u8 event · varint length · key`.
package struct KeyEvents: Sendable, Equatable {
    package private(set) var bytes: [UInt8] = []

    package init() {}

    /// Takes encoded events, and checks them.
    package init(decoding encoded: UnsafeRawBufferPointer) throws(DecodingError) {
        try Self.read(encoded) { _, _ in }
        bytes = Array(encoded)
    }

    package var isEmpty: Bool { bytes.isEmpty }

    package mutating func append(_ event: KeyEvent, _ key: UnsafeRawBufferPointer) {
        bytes.append(event.rawValue)
        bytes.append(lengthPrefixed: key)
    }

    package mutating func append(_ other: KeyEvents) { bytes += other.bytes }

    /// Appends the events in a range of `other.bytes`, which must begin and end between two events.
    package mutating func append(_ other: KeyEvents, bytes range: Range<Int>) { bytes += other.bytes[range] }

    /// Discards the newest events by truncating `bytes` to an earlier length.
    package mutating func rollBack(toByteCount count: Int) { bytes.removeLast(bytes.count - count) }

    /// Calls `body` for each event; `key` is valid only until `body` returns.
    package func visit(_ body: (KeyEvent, _ key: UnsafeRawBufferPointer) -> Void) {
        // Decoding cannot fail, because this type wrote or validated the bytes.
        try? bytes.withUnsafeBytes { try Self.read($0, body) }
    }

    private static func read(
        _ bytes: UnsafeRawBufferPointer,
        _ body: (KeyEvent, UnsafeRawBufferPointer) -> Void
    ) throws(DecodingError) {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let number = try reader.readByte()
            guard let event = KeyEvent(rawValue: number) else {
                throw .invalid(offset: reader.offset - 1, what: "key event \(number)")
            }
            body(event, try reader.readLengthPrefixed())
        }
    }
}
