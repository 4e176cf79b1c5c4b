/// Totals over the readable data blocks of a table.
package struct SSTableCounts: Equatable, Sendable {
    package var blocks = 0
    package var entries: UInt64 = 0
    /// The number of deletions; `entries` includes them too.
    package var deletions: UInt64 = 0

    package init() {}
}

extension SSTableInspector {
    /// Verifies every data block, and adds any problems to `findings`.
    ///
    /// It checks checksums and entry order, and that the index, filter, bounds and counts agree with the entries.
    /// `visit` gets each readable entry.
    package func verify(visit: (InspectedEntry) -> Void = { _ in }) -> SSTableCounts {
        var counts = SSTableCounts()
        var last: InspectedEntry?
        var lostBlocks = 0
        for block in blocks where block.kind == .data {
            guard let entries = entries(of: block) else {
                lostBlocks += 1
                continue
            }
            entries.forEach(visit)
            counts.blocks += 1
            counts.entries += UInt64(entries.count)
            for entry in entries {
                if entry.isDeletion { counts.deletions += 1 }
                if let problem = problem(entry, after: last, in: block) {
                    add(block, problem)
                    break
                }
                last = entry
            }
        }
        let stated = properties?.entryCount ?? expected?.entryCount
        if let stated, lostBlocks == 0, isIndexed {
            let other = expected?.entryCount ?? stated
            if stated != counts.entries || other != counts.entries {
                add(
                    0,
                    size,
                    "found \(counts.entries) entries; the properties say \(stated), the manifest says \(other)",
                    part: "file"
                )
            }
        }
        noteLosses(stated, counts, lostBlocks)
        return counts
    }

    private func noteLosses(_ stated: UInt64?, _ counts: SSTableCounts, _ lostBlocks: Int) {
        guard lostBlocks > 0, let stated, stated >= counts.entries else { return }
        setLost("\(stated - counts.entries) entries in \(lostBlocks) data blocks of this table are unreadable")
    }

    private func problem(_ entry: InspectedEntry, after last: InspectedEntry?, in block: InspectedBlock) -> String? {
        if let last {
            let order = compareKeys(last.key, entry.key)
            if order > 0 || (order == 0 && last.sequence <= entry.sequence) { return "entries out of order" }
        }
        if let bounds = expected?.metadata {
            if compareKeys(entry.key, bounds.smallest) < 0 || bounds.endsBefore(entry.key) {
                return "a key is outside the table's key range in the manifest"
            }
            if entry.sequence < bounds.sequenceMin || entry.sequence > bounds.sequenceMax {
                return
                    "sequence \(entry.sequence) is outside the manifest's range \(bounds.sequenceMin) … \(bounds.sequenceMax)"
            }
        }
        if let separator = block.separator, compareKeys(entry.key, separator) > 0 {
            return "a key cannot be found through the index: it sorts after its block's index key"
        }
        let before = previousSeparator(of: block)
        if let before, compareKeys(entry.key, before) <= 0 {
            return "a key cannot be found through the index: it does not sort after the previous block's index key"
        }
        if filterMayContain(entry.key) == false { return "the filter excludes a key that the table holds" }
        return nil
    }

    private func previousSeparator(of block: InspectedBlock) -> [UInt8]? {
        guard block.number > 0 else { return nil }
        // The `blocks` array starts with the data blocks in file order, so a data block's number is also its index.
        let index = block.number - 1
        guard index < blocks.count, blocks[index].kind == .data else { return nil }
        return blocks[index].separator
    }

    /// Measures the Bloom filter's false-positive rate; nil if the filter is unreadable, or the file has none.
    package func filterFalsePositiveRate() -> Double? {
        let rate = (partitions.isEmpty ? filter : partitions[partitions.count / 2].filter)?.falsePositiveRate()
        return rate == 1 ? nil : rate
    }

    /// Whether the Bloom filter reports that the table may contain this key; nil if the filter is unreadable.
    package func filterMayContain(_ key: [UInt8]) -> Bool? {
        let position = partitions.partitionPoint { compareKeys($0.separator, key) >= 0 }
        let filter = position < partitions.count ? partitions[position].filter : filter
        return filter.map { filter in key.withView { filter.mayContain(hashKey($0)) } }
    }

    /// The table's properties by name; empty if they are unreadable.
    package var propertyRows: [(name: String, value: PropertyValue)] {
        guard let properties else { return [] }
        let reason = SSTableReason(rawValue: properties.reason).map { "\($0)" } ?? "reason \(properties.reason)"
        let codec = properties.codecLevel == 0 ? "none" : "zstd \(Int64(clamping: properties.codecLevel) - 100)"
        var rows: [(name: String, value: PropertyValue)] = [
            ("entries", .number(properties.entryCount)), ("keys", .number(properties.keyCount)),
            ("deletions", .number(properties.tombstoneCount)), ("rangeDeletions", .number(properties.rangeCount)),
            ("keyBytes", .number(properties.rawKeyBytes)), ("valueBytes", .number(properties.rawValueBytes)),
            ("dataBytes", .number(properties.dataBytes)), ("sequenceMin", .number(properties.sequenceMin)),
            ("sequenceMax", .number(properties.sequenceMax)), ("level", .number(properties.level)),
            ("reason", .text(reason)), ("job", .number(properties.job)), ("codec", .text(codec)),
            ("smallest", .key(properties.smallest)), ("largest", .key(properties.largest)),
            ("largestIsExclusive", .flag(properties.largestIsExclusive)),
        ]
        if properties.separatedBytes > 0 { rows.append(("bytesInValueFiles", .number(properties.separatedBytes))) }
        if !properties.partitionEnds.isEmpty {
            rows.append(("partitions", .number(UInt64(properties.partitionEnds.count))))
        }
        guard let index = properties.expiryIndex else { return rows }
        return rows + [("expiryIndexBytes", .number(UInt64(index.pages.reduce(0) { $0 + $1.bytes.count })))]
    }

    /// The bytes of keys and values before compression; nil if the properties are unreadable.
    package var rawBytes: UInt64? { properties.map { $0.rawKeyBytes &+ $0.rawValueBytes } }
    /// The counts stored in the properties; nil if those are unreadable.
    package var statedCounts: (entries: UInt64, deletions: UInt64)? {
        properties.map { ($0.entryCount, $0.tombstoneCount) }
    }
    /// The table's key range; nil if the properties are unreadable.
    package var bounds: (smallest: [UInt8], largest: [UInt8])? { properties.map { ($0.smallest, $0.largest) } }
}

package enum PropertyValue: Equatable, Sendable {
    case number(UInt64)
    case text(String)
    case key([UInt8])
    case flag(Bool)
}
