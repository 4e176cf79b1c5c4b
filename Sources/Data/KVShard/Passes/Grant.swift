package import KVBase

//   varint group · varint index · varint revision · varint time · varint ahead · rows · list of: row key · rows
//   [· varint first slot · varint slots]
//   rows   list of: row key · u8 present [· row]

/// A leader's answer to `lock` or `fetch`: the state of the shard, and rows of the locked slots.
///
/// A long answer ends early, and the coordinator asks again for the rest.
package struct Grant: Sendable {
    package struct Stamp: Sendable {
        let group: GroupID
        var index: LogIndex
        var revision: UInt64
        /// The group's logged time, and how far it is ahead of real time.
        let time: UInt64
        let millisecondsAhead: UInt64
        /// The shard's slots as its mark records them; nil if it was never split.
        var slots: Range<Int>?
    }

    typealias Row = (key: [UInt8], value: [UInt8]?)

    private(set) var stamp: Stamp
    var rows: [Row] = []
    /// The rows of the first ranges in `RowQuery.stretches`, each complete from its lower bound to just before `end`.
    var stretches: [(end: [UInt8], rows: [Row])] = []

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(rows.reduce(64) { $0 + $1.key.count + ($1.value?.count ?? 0) + 8 })
        for number in [UInt64(stamp.group.rawValue), stamp.index, stamp.revision, stamp.time, stamp.millisecondsAhead] {
            bytes.append(varint: number)
        }
        bytes.append(list: rows) { Self.append($1, to: &$0) }
        bytes.append(list: stretches) { bytes, stretch in
            bytes.append(lengthPrefixed: stretch.end)
            bytes.append(list: stretch.rows) { Self.append($1, to: &$0) }
        }
        if let slots = stamp.slots { bytes.append(slotRange: slots) }
        return bytes
    }

    /// Whether the shard has the slots that the coordinator expects; otherwise the rows are of no use.
    package func isOf(_ shard: ShardID, in ranges: ShardRanges) -> Bool { ranges.matches(stamp.slots, of: shard) }

    /// The memory that a fetched row takes at the coordinator.
    static func size(of row: Row) -> Int { row.key.count + (row.value?.count ?? 0) + 96 }

    private static func append(_ row: Row, to bytes: inout [UInt8]) {
        bytes.append(lengthPrefixed: row.key)
        bytes.append(row.value == nil ? 0 : 1)
        if let value = row.value { bytes.append(lengthPrefixed: value) }
    }

    private static func readRow(_ reader: inout ByteReader) throws(DecodingError) -> Row {
        (try reader.readCopy(), try reader.readByte() == 0 ? nil : try reader.readCopy())
    }
}

extension Grant {
    package init(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        stamp = Stamp(
            group: GroupID(try reader.readVarint32()),
            index: try reader.readVarint(),
            revision: try reader.readVarint(),
            time: try reader.readVarint(),
            millisecondsAhead: try reader.readVarint()
        )
        rows = try reader.readList(Self.readRow)
        stretches = try reader.readList { reader throws(DecodingError) in
            (try reader.readCopy(), try reader.readList(Self.readRow))
        }
        if !reader.isAtEnd { stamp.slots = try reader.readSlotRange() }
        try reader.expectEnd()
    }
}
