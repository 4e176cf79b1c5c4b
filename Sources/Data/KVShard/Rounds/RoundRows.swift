package import KVBase
package import KVStorage

// The rows of transactions across groups. docs/formats/tablet-rows.md
//
//   0x00 · 'l'                 round · u8 held · varint parts · slots    every shard: its last round
//   0x00 · 'p' · u32 number    bytes                                     every shard: a part of that round's write set
//   0x00 · 'g'                 round                                     shard 0: the newest closed round
//   0x00 · 'd' · u32 shard     round · u8 1 · write set                  shard 0: the shard's last committed writes
//   0x00 · 'x' · key           varint version                            only in queries: the key's newest removal
//
// A shard finishes one round before it joins the next, so these rows are overwritten and need no garbage collection.

/// The keys of the rows that rounds keep.
package enum RoundRows {
    private static let removalPrefix = TabletRows.internalKey("x")

    /// A row that is never stored: a leader answers a query for it from its `RemovalTable`, with a varint.
    static func removal(of key: UnsafeRawBufferPointer) -> [UInt8] { removalPrefix + key }

    /// The key whose removals a queried row stands for; nil for any other row.
    static func removedKey(in rowKey: [UInt8]) -> ArraySlice<UInt8>? {
        rowKey.starts(with: removalPrefix) ? rowKey.dropFirst(removalPrefix.count) : nil
    }

    package static let lock = TabletRows.internalKey("l")
    package static let closedRound = TabletRows.internalKey("g")
    package static let partPrefix = TabletRows.internalKey("p")
    package static let decisionPrefix = TabletRows.internalKey("d")

    static func part(_ number: UInt32) -> [UInt8] { withUnsafeBytes(of: number.bigEndian) { partPrefix + $0 } }

    package static func decision(for shard: ShardID) -> [UInt8] {
        withUnsafeBytes(of: shard.rawValue.bigEndian) { decisionPrefix + $0 }
    }

    /// Decodes a decision row, or the row of the closed round, which has no writes.
    package static func decode(
        _ row: UnsafeRawBufferPointer
    ) throws(DecodingError) -> (round: RoundID, writes: WriteSet?) {
        var reader = ByteReader(row)
        return (try RoundID(&reader), reader.isAtEnd ? nil : try WriteSet.read(&reader))
    }

    static func encode(_ round: RoundID, _ writes: WriteSet? = nil) -> [UInt8] {
        var row: [UInt8] = []
        round.append(to: &row)
        if writes != nil { WriteSet.append(writes, to: &row) }
        return row
    }
}

/// A shard's lock row.
package struct ShardLock: Sendable, Equatable {
    /// The last round that locked the shard; it is kept after the round ends, so that a late `lock` is refused.
    package var round = RoundID()
    /// Whether the round still holds the shard; a round that only lists keys holds the shard without locking any slot.
    package var isHeld = false
    /// How many parts of its write set the round has stored here.
    package var partCount: UInt32 = 0
    package var slots: Set<Slot> = []

    package func isHeld(by round: RoundID) -> Bool { isHeld && self.round == round }

    var encoded: [UInt8] {
        var row: [UInt8] = []
        row.reserveCapacity(32 + 2 * slots.count)
        round.append(to: &row)
        row.append(isHeld ? 1 : 0)
        row.append(varint: UInt64(partCount))
        row.append(slots: slots.sorted())
        return row
    }
}

extension ShardLock {
    package init(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        (round, isHeld) = (try RoundID(&reader), try reader.readByte() != 0)
        (partCount, slots) = (try reader.readVarint32(), Set(try reader.readSlots()))
        try reader.expectEnd()
    }
}

extension TabletMark.Flags {
    /// Set while a round holds the shard, so that requests to an unlocked shard need not read the lock row.
    package static var locked: TabletMark.Flags { TabletMark.Flags(rawValue: 64) }
}
