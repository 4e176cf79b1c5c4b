package import KVBase

// The rows of collections. docs/formats/collections.md
//
//   key row's bytes   packed   varint count · cells
//                     spread   u64 id · u64 seed · varint next page · varint buckets ·
//                              varint members · varint member bytes ·
//                              varint tree elements · varint tree height · cells of the tree's root
//   head              0x02 · u16 slot · u64 id                            → the key that owns the id
//   page              0x03 · u16 slot · u64 id · u8 part · u64 number     → cells, or a long value
//   cell              varint length · key · varint length · value
//
// Numbers in row keys are big-endian.

/// Constants that determine the stored bytes; changing one requires a new feature level.
package enum CollectionFormat {
    package static let headPrefix: UInt8 = 2
    package static let pagePrefix: UInt8 = 3
    /// The exclusive upper bound of the prefixes that collection rows use.
    package static let end: UInt8 = 4

    /// A collection stays packed in its key's row until its elements exceed this many bytes.
    static let packedBytesMax = 2_048
    /// In a spread hash, values longer than this get their own page.
    ///
    /// That keeps buckets small and cheap to rewrite.
    static let inlineValueBytesMax = 512
    /// A hash table grows by one bucket when its average bucket exceeds either of these two limits.
    static let bucketMembersMax = 16
    static let bucketBytesMax = 512
    /// The overhead charged for each changed row, covering its key and its framing in a write batch.
    package static let rowOverheadBytes = 48

    /// The cost of one row lookup or one random pick of an element, expressed as a number of bytes read.
    static let accessWorkBytes = 512

    /// Reads the id of a spread collection or a long string from the row of its key.
    package static func id(ofSpread row: UnsafeRawBufferPointer) throws -> UInt64 {
        var reader = CellReader(row)
        return try reader.readWord()
    }

    /// Reads a spread collection's id and element count from the row of its key.
    package static func summary(ofSpread row: UnsafeRawBufferPointer) throws -> (id: UInt64, count: Int) {
        var reader = CellReader(row)
        let id = try reader.readWord()
        _ = try (reader.readWord(), reader.readCount(), reader.readCount())
        let (members, _, ranked) = try (reader.readCount(), reader.readCount(), reader.readCount())
        return (id, max(members, ranked))
    }
}

/// The sizes at which tree pages split; tests use small limits to get deep trees.
package struct PageLimits: Sendable {
    package var leafBytesMax = 768
    package var branchBytesMax = 1_024

    package init() {}
}

/// Names one row of a spread collection.
package struct PageKey: Hashable, Comparable, Sendable {
    package enum Part: UInt8, Sendable {
        /// The row that stores the collection's key, so that the garbage collector can find the owner of the pages.
        case head = 0
        /// A hash bucket of a `MemberTable`, or a map of a long string's pages.
        ///
        /// A bucket covers a range of hash positions, and the start of that range is its page number.
        case bucket = 1
        /// A node of the tree, or a long value.
        case node = 2
        /// A page of a long string.
        case bytes = 3
    }

    package let slot: Slot
    package let id: UInt64
    package let part: Part
    package let number: UInt64

    package init(slot: Slot, id: UInt64, part: Part, number: UInt64 = 0) {
        self.slot = slot
        self.id = id
        self.part = part
        self.number = number
    }

    /// Decodes a row's key; nil if the row does not belong to a collection.
    package init?(rowKey: UnsafeRawBufferPointer) {
        let isHead = rowKey.first == CollectionFormat.headPrefix
        guard isHead || rowKey.first == CollectionFormat.pagePrefix, rowKey.count == (isHead ? 11 : 20) else {
            return nil
        }
        let slot = UInt16(bigEndian: rowKey.loadUnaligned(fromByteOffset: 1, as: UInt16.self))
        guard slot < Slot.count, let part = isHead ? .head : Part(rawValue: rowKey[11]), isHead == (part == .head)
        else { return nil }
        self.init(
            slot: Slot(rawValue: slot),
            id: UInt64(bigEndian: rowKey.loadUnaligned(fromByteOffset: 3, as: UInt64.self)),
            part: part,
            number: isHead ? 0 : UInt64(bigEndian: rowKey.loadUnaligned(fromByteOffset: 12, as: UInt64.self))
        )
    }

    package var rowKey: [UInt8] {
        var key: [UInt8] = []
        withRowKey { key = Array($0) }
        return key
    }

    /// Calls `body` with the row's key, without allocating.
    package func withRowKey(_ body: (UnsafeRawBufferPointer) throws -> Void) rethrows {
        try withUnsafeTemporaryAllocation(byteCount: 20, alignment: 1) { bytes in
            bytes[0] = part == .head ? CollectionFormat.headPrefix : CollectionFormat.pagePrefix
            bytes.storeBytes(of: slot.rawValue.bigEndian, toByteOffset: 1, as: UInt16.self)
            bytes.storeBytes(of: id.bigEndian, toByteOffset: 3, as: UInt64.self)
            bytes[11] = part.rawValue
            bytes.storeBytes(of: number.bigEndian, toByteOffset: 12, as: UInt64.self)
            try body(UnsafeRawBufferPointer(rebasing: bytes[..<(part == .head ? 11 : 20)]))
        }
    }

    /// The range of row keys that contains all pages of this collection.
    package var pageBounds: (lower: [UInt8], upper: [UInt8]) {
        let lower = [CollectionFormat.pagePrefix] + rowKey[1..<11]
        return (lower, lower + [.max])
    }

    /// `part` and `number` combined into one integer, which identifies the row within its collection.
    package var place: UInt64 { number << 2 | UInt64(part.rawValue) }

    package static func < (a: Self, b: Self) -> Bool {
        (a.slot.rawValue, a.id, a.part.rawValue, a.number) < (b.slot.rawValue, b.id, b.part.rawValue, b.number)
    }
}
