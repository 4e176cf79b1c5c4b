import KVEnvironment

/// A key with all its entries from the merged tables.
package struct MergedKey: Sendable {
    /// The stored key.
    package var key: [UInt8]
    /// The key's entries from all tables, newest first, each with the index of its table.
    package var entries: [(entry: InspectedEntry, table: Int)]
    /// The sequence of the newest range deletion that covers the key; 0 for none.
    package var rangeSequence: UInt64

    /// The entry that a reader sees; nil if the key is deleted, or if its value is lost with a value file.
    package var visible: InspectedEntry? {
        guard let newest = entries.first?.entry, !newest.isDeletion, newest.sequence > rangeSequence else { return nil }
        return newest.isValueElsewhere ? nil : newest
    }
}

/// Iterates over the keys of many tables in order, with one block of each in memory.
///
/// Unreadable blocks are skipped, and recorded as findings of their table.
package struct SSTableMerge {
    private var cursors: [Cursor]
    private let ranges: RangeTombstoneSet
    private let upper: [UInt8]?

    private struct Cursor {
        let table: SSTableInspector
        var blocks: ArraySlice<InspectedBlock>
        var entries: ArraySlice<InspectedEntry> = []

        /// Loads blocks until an entry is available or the table ends.
        mutating func fill(from lower: [UInt8]?) {
            while entries.isEmpty, let block = blocks.popFirst() {
                var found = table.entries(of: block)?[...] ?? []
                if let lower { found = found.drop { compareKeys($0.key, lower) < 0 } }
                entries = found
            }
        }
    }

    /// Merges the tables' keys in `lower ..< upper`.
    ///
    /// The `ranges` argument supplies additional range deletions that are not stored in these tables.
    package init(
        _ tables: [SSTableInspector],
        from lower: [UInt8]? = nil,
        to upper: [UInt8]? = nil,
        ranges more: [InspectedRange] = []
    ) {
        self.upper = upper
        ranges = RangeTombstoneSet(
            (tables.flatMap(\.ranges) + more).map {
                RangeTombstone(start: $0.start, end: $0.end, sequence: $0.sequence)
            }
        )
        cursors = tables.map { table in
            var blocks = table.blocks.filter { $0.kind == .data }[...]
            if let lower {
                blocks = blocks.drop { block in block.separator.map { compareKeys($0, lower) < 0 } ?? false }
            }
            return Cursor(table: table, blocks: blocks)
        }
        for index in cursors.indices { cursors[index].fill(from: lower) }
    }

    /// The next key; nil at the end.
    package mutating func next() -> MergedKey? {
        var least: [UInt8]?
        for cursor in cursors {
            guard let key = cursor.entries.first?.key else { continue }
            if let found = least, compareKeys(found, key) <= 0 { continue }
            least = key
        }
        guard let least else { return nil }
        if let upper, compareKeys(least, upper) >= 0 { return nil }
        var merged = MergedKey(key: least, entries: [], rangeSequence: 0)
        for index in cursors.indices {
            while let entry = cursors[index].entries.first, entry.key == least {
                merged.entries.append((cursors[index].table.resolved(entry), index))
                cursors[index].entries.removeFirst()
                cursors[index].fill(from: nil)
            }
        }
        merged.entries.sort { $0.entry.sequence > $1.entry.sequence }
        merged.rangeSequence = least.withView { ranges.newestCovering($0, at: EntryTag.sequenceMax) }
        return merged
    }
}
