package import KVBase
import KVNodeCore
import KVRequests

// The encoding of the request and the answer for peer calls whose topic is `changes`. See docs/formats/peer-call.md.

extension ChangeRead {
    private static let valuesFlag: UInt8 = 1
    private static let linearizableFlag: UInt8 = 2
    private static let shardCountFlag: UInt8 = 4

    var encoded: [UInt8] {
        var bytes = [(wantsValues ? Self.valuesFlag : 0) | (isLinearizable ? Self.linearizableFlag : 0)]
        if let shardCount {
            bytes[0] |= Self.shardCountFlag
            bytes.append(varint: UInt64(shardCount))
        }
        bytes.append(varints: UInt64(eventsMax), UInt64(bytesMax), holdMilliseconds)
        bytes.append(littleEndian: filter.databases.rawValue)
        bytes.append(fields: filter.keys, filter.prefixes)
        for start in starts { bytes.append(varints: UInt64(start.shard.rawValue), start.after, start.reached) }
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) { self = try ByteReader.decode(payload, Self.read) }

    private static func read(_ reader: inout ByteReader) throws(DecodingError) -> ChangeRead {
        let flags = try reader.readByte()
        guard flags <= valuesFlag | linearizableFlag | shardCountFlag else {
            throw .invalid(offset: 0, what: "flags \(flags)")
        }
        var read = ChangeRead(starts: [])
        (read.wantsValues, read.isLinearizable) = (flags & valuesFlag != 0, flags & linearizableFlag != 0)
        if flags & shardCountFlag != 0 { read.shardCount = Int(try reader.readVarint(as: UInt16.self)) }
        read.eventsMax = min(try reader.readVarint(as: Int.self), ChangeLimits.pageEventsMax)
        read.bytesMax = min(try reader.readVarint(as: Int.self), ChangeLimits.pageBytesMax)
        read.holdMilliseconds = min(try reader.readVarint(), holdMillisecondsMax)
        let databases = DatabaseSet(rawValue: try reader.readLittleEndian())
        read.filter = ChangeFilter(keys: try reader.readNames(), prefixes: try reader.readNames(), databases: databases)
        var seen: Set<ShardID> = []
        repeat {
            let shard = ShardID(try reader.readVarint(as: UInt32.self))
            guard seen.insert(shard).inserted else { throw .invalid(offset: reader.offset, what: "a repeated shard") }
            read.starts.append(Start(shard: shard, after: try reader.readVarint(), reached: try reader.readVarint()))
        } while !reader.isAtEnd
        return read
    }
}

extension [ShardChanges] {
    private static let valueFlag: UInt8 = 1
    private static let supersededFlag: UInt8 = 2
    private static let slotsFlag: UInt8 = 4
    private static let omittedFlag: UInt8 = 8
    private static let noType: UInt8 = 0xff

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        for part in self {
            bytes.append(varints: UInt64(part.shard.rawValue), part.floor, part.newest, part.through)
            bytes.append(part.isCompacted ? 1 : 0)
            bytes.append(list: part.events) { Self.append($1, to: &$0) }
        }
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) { self = try ByteReader.decode(payload, Self.read) }

    private static func append(_ event: ChangeEvent, to bytes: inout [UInt8]) {
        var flags = event.isSuperseded ? supersededFlag : 0
        if event.value != nil { flags |= valueFlag }
        if event.slots != nil { flags |= slotsFlag }
        if event.omittedValueBytes > 0 { flags |= omittedFlag }
        bytes.append(flags)
        bytes.append(event.kind.rawValue)
        bytes.append(event.type?.rawValue ?? noType)
        bytes.append(UInt8(event.database.number))
        bytes.append(varint: event.revision)
        bytes.append(varint: event.time)
        bytes.append(varint: event.expiresAt)
        bytes.append(lengthPrefixed: event.key)
        if let value = event.value { bytes.append(lengthPrefixed: value) }
        if let slots = event.slots {
            bytes.append(varint: UInt64(slots.lowerBound))
            bytes.append(varint: UInt64(slots.upperBound - slots.lowerBound))
        }
        if event.omittedValueBytes > 0 { bytes.append(varint: UInt64(event.omittedValueBytes)) }
    }

    private static func read(_ reader: inout ByteReader) throws(DecodingError) -> [ShardChanges] {
        var parts: [ShardChanges] = []
        while !reader.isAtEnd {
            var part = ShardChanges(
                shard: ShardID(try reader.readVarint(as: UInt32.self)),
                floor: try reader.readVarint(),
                newest: try reader.readVarint(),
                through: try reader.readVarint(),
                isCompacted: try reader.readByte() != 0
            )
            for _ in 0..<(try reader.readVarint()) { part.events.append(try readEvent(&reader, of: part.shard)) }
            parts.append(part)
        }
        return parts
    }

    private static func readEvent(_ reader: inout ByteReader, of shard: ShardID) throws(DecodingError) -> ChangeEvent {
        let (flags, kind, type) = (try reader.readByte(), try reader.readByte(), try reader.readByte())
        guard let database = Database(try reader.readByte()), let kind = KeyEvent(rawValue: kind),
            type == noType || ValueType(rawValue: type) != nil,
            flags <= valueFlag | supersededFlag | slotsFlag | omittedFlag
        else { throw .invalid(offset: reader.offset, what: "an event's flags, kind, type or database") }
        let (revision, time, expiresAt) = (try reader.readVarint(), try reader.readVarint(), try reader.readVarint())
        var event = ChangeEvent(
            shard: shard,
            revision: revision,
            database: database,
            key: [UInt8](try reader.readLengthPrefixed()),
            kind: kind,
            type: ValueType(rawValue: type),
            time: time,
            expiresAt: expiresAt,
            isSuperseded: flags & supersededFlag != 0
        )
        if flags & valueFlag != 0 { event.value = [UInt8](try reader.readLengthPrefixed()) }
        if flags & slotsFlag != 0 {
            let first = Int(try reader.readVarint(as: UInt16.self))
            event.slots = first...(first + Int(try reader.readVarint(as: UInt16.self)))
        }
        if flags & omittedFlag != 0 { event.omittedValueBytes = try reader.readOmittedLength() }
        return event
    }
}

extension ByteReader {
    /// Reads the length of a value that an event or a scan's row leaves out.
    mutating func readOmittedLength() throws(DecodingError) -> Int {
        let length = try readVarint(as: UInt32.self)
        guard length > 0 else { throw .invalid(offset: offset - 1, what: "an empty value that is left out") }
        return Int(length)
    }

    fileprivate mutating func readNames() throws(DecodingError) -> [[UInt8]] {
        var names: [[UInt8]] = []
        for _ in 0..<(try readVarint(as: UInt16.self)) { names.append(Array(try readLengthPrefixed())) }
        return names
    }
}
