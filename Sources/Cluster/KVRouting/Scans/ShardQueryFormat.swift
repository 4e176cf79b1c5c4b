package import KVBase
import KVNodeCore
import KVReplication
import KVRequests

// Encodes the requests and replies of the peer calls `shardQuery` and `census`. See docs/formats/peer-call.md.

extension ShardQuery {
    private struct Flags: OptionSet {
        let rawValue: UInt8

        static let scan = Flags(rawValue: 1)
        static let reversed = Flags(rawValue: 2)
        static let keysOnly = Flags(rawValue: 4)
        static let hasEnd = Flags(rawValue: 8)
        static let known: Flags = [.scan, .reversed, .keysOnly, .hasEnd]
        /// Asks for the number of keys in each database.
        ///
        /// This flag can be combined only with `estimate`.
        static let census = Flags(rawValue: 16)
        static let estimate = Flags(rawValue: 32)
    }

    /// A flag in the consistency byte; if it is set, `markedSlots` follows the list of shards.
    private static let hasSlots: UInt8 = 128

    var encoded: [UInt8] {
        var bytes = [consistency.rawValue | (markedSlots.isEmpty ? 0 : Self.hasSlots)]
        bytes.append(fields: shards)
        if !markedSlots.isEmpty { bytes.append(fields: markedSlots.keys.ordered()) }
        for (_, slots) in markedSlots.ordered(by: { $0.key < $1.key }) { bytes.append(slotRange: slots) }
        if let censusPrefix {
            bytes.append(Flags.census.union(mayEstimate ? .estimate : []).rawValue)
            bytes.append(lengthPrefixed: censusPrefix)
            return bytes
        }
        guard let scan else { return bytes + [0] }
        var flags = Flags.scan
        if scan.isReversed { flags.insert(.reversed) }
        if scan.keysOnly { flags.insert(.keysOnly) }
        if scan.end != nil { flags.insert(.hasEnd) }
        bytes.append(flags.rawValue)
        bytes.append(lengthPrefixed: scan.start)
        if let end = scan.end { bytes.append(lengthPrefixed: end) }
        bytes.append(lengthPrefixed: scan.prefix)
        bytes.append(varint: UInt64(limit))
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) { self = try ByteReader.decode(payload, Self.read) }

    private static func read(_ reader: inout ByteReader) throws(DecodingError) -> ShardQuery {
        let first = try reader.readByte()
        guard let consistency = Consistency(rawValue: first & ~hasSlots) else {
            throw .invalid(offset: 0, what: "an unknown consistency")
        }
        var query = ShardQuery(scan: nil, consistency: consistency, shards: try reader.readShards())
        if first & hasSlots != 0 {
            for shard in try reader.readShards() { query.markedSlots[shard] = try reader.readSlotRange() }
        }
        let flags = Flags(rawValue: try reader.readByte())
        if flags.subtracting(.estimate) == .census {
            query.censusPrefix = Array(try reader.readLengthPrefixed())
            query.mayEstimate = flags.contains(.estimate)
            return query
        }
        if flags.isEmpty { return query }
        guard flags.contains(.scan), flags.isSubset(of: .known) else {
            throw .invalid(offset: reader.offset - 1, what: "query flags \(flags.rawValue)")
        }
        query.scan = ScanRequest(
            start: Array(try reader.readLengthPrefixed()),
            end: flags.contains(.hasEnd) ? Array(try reader.readLengthPrefixed()) : nil,
            prefix: Array(try reader.readLengthPrefixed()),
            limit: try reader.readVarint(as: Int.self),
            isReversed: flags.contains(.reversed),
            keysOnly: flags.contains(.keysOnly),
            consistency: consistency
        )
        guard query.scan?.limit == query.limit else {
            throw .invalid(offset: reader.offset, what: "a limit out of range")
        }
        return query
    }
}

extension ShardFindings {
    /// This value in the `hasMore` byte means that per-database counts follow instead of rows.
    private static let censusMark: UInt8 = 2
    /// This value in a row's type byte means a string that is left out; its length follows.
    private static let omittedMark: UInt8 = 128

    /// The answer in its wire format.
    ///
    /// If the last row would exceed the size limit of a peer call, that row is left for the next page.
    package var encoded: [UInt8] {
        var bytes = [UInt8](fields: shards, census.total)
        guard census == KeyCensus(total: census.total) else {
            bytes.append(Self.censusMark)
            for count in census.counts { bytes.append(varints: count.keys, count.expiring, count.expirySeconds) }
            return bytes
        }
        let hasMoreOffset = bytes.count
        bytes.append(page.hasMore ? 1 : 0)
        for row in page.rows {
            guard bytes.count + row.pageBytes <= PeerCalls.callBytesMax else {
                bytes[hasMoreOffset] = 1
                break
            }
            bytes.append(lengthPrefixed: row.key)
            bytes.append(lengthPrefixed: row.value)
            bytes.append(varint: row.version)
            bytes.append(varint: row.expiresAt)
            bytes.append(row.omittedValueBytes > 0 ? Self.omittedMark : row.type.rawValue)
            if row.omittedValueBytes > 0 { bytes.append(varint: UInt64(row.omittedValueBytes)) }
        }
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) { self = try ByteReader.decode(payload, Self.read) }

    private static func read(_ reader: inout ByteReader) throws(DecodingError) -> ShardFindings {
        var findings = ShardFindings(try reader.readShards(), census: KeyCensus(total: try reader.readVarint()))
        let hasMore = try reader.readByte()
        if hasMore == censusMark {
            findings.census = try reader.readCensus()
            return findings
        }
        guard hasMore == 0 || (hasMore == 1 && !reader.isAtEnd) else {
            throw .invalid(offset: reader.offset - 1, what: "the mark \(hasMore) for further rows")
        }
        findings.page.hasMore = hasMore == 1
        while !reader.isAtEnd {
            guard findings.page.rows.count < ScanRequest.limitMax else {
                throw .invalid(offset: reader.offset, what: "more than \(ScanRequest.limitMax) rows")
            }
            var row = ScanPage.Row(
                key: Array(try reader.readLengthPrefixed()),
                value: Array(try reader.readLengthPrefixed()),
                version: try reader.readVarint(),
                expiresAt: try reader.readVarint()
            )
            let number = try reader.readByte()
            if number == omittedMark {
                row.omittedValueBytes = try reader.readOmittedLength()
            } else if let type = ValueType(rawValue: number) {
                row.type = type
            } else {
                throw .invalid(offset: reader.offset - 1, what: "type \(number)")
            }
            findings.page.rows.append(row)
        }
        return findings
    }
}

extension ByteReader {
    fileprivate mutating func readCensus() throws(DecodingError) -> KeyCensus {
        var census = KeyCensus()
        for number in census.counts.indices {
            let count = KeyCensus.Count(
                keys: try readVarint(),
                expiring: try readVarint(),
                expirySeconds: try readVarint()
            )
            census.add(count, toDatabase: number)
        }
        return census
    }

    fileprivate mutating func readShards() throws(DecodingError) -> [ShardID] {
        var shards: [ShardID] = []
        for _ in 0..<(try readVarint(as: UInt16.self)) {
            let shard = ShardID(try readVarint(as: UInt32.self))
            if let last = shards.last, last >= shard { throw .invalid(offset: offset, what: "shards out of order") }
            shards.append(shard)
        }
        return shards
    }
}
