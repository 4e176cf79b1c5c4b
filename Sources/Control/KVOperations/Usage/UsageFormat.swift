package import KVBase
import KVNodeCore
package import KVRequests
import KVService
package import KVShard

// The questions and answers of the services `hot` and `big`. docs/formats/usage.md
//
// Numbers are varints. Bytes and texts have their length before them, and lists their count.

enum UsageFormat {
    /// The service names; a service whose format changes must get a new name.
    static let hotService = "hot"
    static let bigService = "big"
    static let transports: [ServedRequest.Transport] = [.resp, .http, .grpc]

    static func question(windowSeconds: Int) -> [UInt8] { [UInt8(windowSeconds)] }

    static func windowSeconds(in question: [UInt8]) throws(DecodingError) -> Int {
        try ByteReader.decode(question) { reader throws(DecodingError) in
            try reader.readNumber(in: HotQuery.windowsInSeconds)
        }
    }
}

extension NodeTraffic {
    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        func append(_ rate: Rate) { bytes.append(numbers: rate.reads, rate.writes, rate.samples) }
        func append<Name>(_ rates: [Name: Rate], _ name: (Name) -> Void) {
            bytes.append(varint: UInt64(rates.count))
            for (key, rate) in rates {
                name(key)
                append(rate)
            }
        }
        bytes.append(varint: windowMilliseconds)
        append(total)
        append(keys) {
            bytes.append(lengthPrefixed: $0.start)
            bytes.append(numbers: UInt64($0.length), UInt64($0.checksum), UInt64($0.slot.rawValue))
        }
        append(slots) { bytes.append(varint: UInt64($0.rawValue)) }
        append(shards) { bytes.append(varint: UInt64($0.rawValue)) }
        append(clients) { client in
            bytes.append(UInt8(UsageFormat.transports.firstIndex(of: client.transport) ?? 0))
            for text in [client.address, client.name, client.user] { bytes.append(lengthPrefixed: Array(text.utf8)) }
        }
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var traffic = NodeTraffic()
            traffic.windowMilliseconds = try reader.readVarint()
            traffic.total = try reader.readRate()
            for _ in 0..<(try reader.readVarint()) {
                let key = SampleLog.Key(
                    start: try reader.readArray(),
                    length: try reader.readNumber(in: 0...Limits.keyBytesMax),
                    checksum: try reader.readVarint(as: UInt32.self),
                    slot: try reader.readSlot()
                )
                traffic.keys[key] = try reader.readRate()
            }
            for _ in 0..<(try reader.readVarint()) {
                let slot = try reader.readSlot()
                traffic.slots[slot] = try reader.readRate()
            }
            for _ in 0..<(try reader.readVarint()) {
                let shard = ShardID(try reader.readVarint(as: UInt32.self))
                traffic.shards[shard] = try reader.readRate()
            }
            for _ in 0..<(try reader.readVarint()) {
                let client = ClientLabel(
                    UsageFormat.transports[try reader.readNumber(in: 0...UsageFormat.transports.count - 1)],
                    address: String(decoding: try reader.readLengthPrefixed(), as: UTF8.self),
                    name: String(decoding: try reader.readLengthPrefixed(), as: UTF8.self),
                    user: String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
                )
                traffic.clients[client] = try reader.readRate()
            }
            return traffic
        }
    }
}

/// Asks a replica to scan the next part of a shard for big keys.
package struct SpaceStep: Sendable, Equatable {
    package var shard: ShardID
    package var query: SpaceQuery
    package var cursor: SpaceCursor

    package init(_ shard: ShardID, _ query: SpaceQuery, from cursor: SpaceCursor) {
        (self.shard, self.query, self.cursor) = (shard, query, cursor)
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(numbers: UInt64(shard.rawValue), UInt64(query.databases.rawValue))
        bytes.append(numbers: UInt64(query.depth), UInt64(query.topCount))
        bytes.append(lengthPrefixed: query.prefix)
        bytes.append(lengthPrefixed: query.delimiter)
        bytes.append(cursor: cursor)
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var query = SpaceQuery()
            let shard = ShardID(try reader.readVarint(as: UInt32.self))
            query.databases = DatabaseSet(rawValue: try reader.readVarint(as: UInt16.self))
            query.depth = try reader.readNumber(in: SpaceQuery.depths)
            query.topCount = try reader.readNumber(in: SpaceQuery.topCounts)
            query.prefix = try reader.readArray()
            query.delimiter = try reader.readArray()
            guard SpaceQuery.delimiterLengths.contains(query.delimiter.count) else {
                throw .invalid(offset: reader.offset, what: "a delimiter of \(query.delimiter.count) bytes")
            }
            return SpaceStep(shard, query, from: try reader.readCursor())
        }
    }
}

extension SpacePiece {
    package var encoded: [UInt8] {
        var bytes: [UInt8] = [next == nil ? 0 : 1]
        if let next { bytes.append(cursor: next) }
        bytes.append(numbers: tally.total.keyCount, tally.total.bytes, UInt64(tally.keys.count))
        for key in tally.keys {
            bytes.append(lengthPrefixed: key.key)
            bytes.append(numbers: UInt64(key.type.rawValue), key.bytes, key.elements)
        }
        bytes.append(numbers: tally.hasDroppedPrefixes ? 1 : 0, UInt64(tally.prefixes.count))
        for (prefix, size) in tally.prefixes {
            bytes.append(lengthPrefixed: prefix)
            bytes.append(numbers: size.keyCount, size.bytes)
        }
        if let slots { bytes.append(slotRange: slots) }
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var piece = SpacePiece()
            if try reader.readNumber(in: 0...1) == 1 { piece.next = try reader.readCursor() }
            piece.tally.total = try reader.readSize()
            for _ in 0..<(try reader.readVarint()) {
                let (key, number) = (try reader.readArray(), try reader.readVarint(as: UInt8.self))
                guard let type = ValueType(rawValue: number) else {
                    throw .invalid(offset: reader.offset, what: "type \(number)")
                }
                piece.tally.keys.append(
                    .init(key: key, type: type, bytes: try reader.readVarint(), elements: try reader.readVarint())
                )
            }
            piece.tally.hasDroppedPrefixes = try reader.readNumber(in: 0...1) == 1
            for _ in 0..<(try reader.readVarint()) {
                let prefix = try reader.readArray()
                piece.tally.prefixes[prefix] = try reader.readSize()
            }
            if !reader.isAtEnd { piece.slots = try reader.readSlotRange() }
            return piece
        }
    }
}

extension [UInt8] {
    fileprivate mutating func append(numbers: UInt64...) { for number in numbers { append(varint: number) } }

    fileprivate mutating func append(cursor: SpaceCursor) {
        append(lengthPrefixed: cursor.key)
        append(lengthPrefixed: cursor.page)
        append(varint: cursor.pageBytes)
    }
}

extension ByteReader {
    fileprivate mutating func readNumber(in range: ClosedRange<Int>) throws(DecodingError) -> Int {
        let (start, number) = (offset, try readVarint(as: Int.self))
        guard range.contains(number) else { throw .invalid(offset: start, what: "the number \(number)") }
        return number
    }

    fileprivate mutating func readArray() throws(DecodingError) -> [UInt8] { Array(try readLengthPrefixed()) }

    fileprivate mutating func readSlot() throws(DecodingError) -> Slot {
        Slot(rawValue: UInt16(try readNumber(in: 0...Slot.count - 1)))
    }

    fileprivate mutating func readRate() throws(DecodingError) -> NodeTraffic.Rate {
        NodeTraffic.Rate(reads: try readVarint(), writes: try readVarint(), samples: try readVarint())
    }

    fileprivate mutating func readSize() throws(DecodingError) -> SpaceTally.Size {
        SpaceTally.Size(keyCount: try readVarint(), bytes: try readVarint())
    }

    fileprivate mutating func readCursor() throws(DecodingError) -> SpaceCursor {
        SpaceCursor(key: try readArray(), page: try readArray(), pageBytes: try readVarint())
    }
}
