/// The manifest's description of a table.
package struct InspectedSSTable: Equatable, Sendable {
    package let level: Int
    package let path: String
    let metadata: SSTableMetadata

    package var number: UInt64 { metadata.number }
    /// The table's random id.
    package var uid: UInt64 { metadata.uid }
    /// The table's size in bytes.
    package var size: UInt64 { metadata.size }
    /// The table's first stored key.
    package var smallest: [UInt8] { metadata.smallest }
    /// The upper bound of the table's key range: its last stored key, or the end of a range deletion.
    package var largest: [UInt8] { metadata.largest }
    /// True if `largest` is the exclusive end of a range deletion.
    package var largestIsExclusive: Bool { metadata.largestIsExclusive }
    package var sequenceMin: UInt64 { metadata.sequenceMin }
    package var sequenceMax: UInt64 { metadata.sequenceMax }
    package var entryCount: UInt64 { metadata.entryCount }
    /// The number of point deletions.
    package var deletionCount: UInt64 { metadata.tombstoneCount }
    package var rangeCount: UInt64 { metadata.rangeCount }
    package var name: String { metadata.name }
    package var isValueFile: Bool { metadata.isValueFile }
    /// For a value file, the total length of its values; for a table, that of the values that it refers to.
    package var valueBytes: UInt64 { metadata.valueBytes }
    package var formatVersion: UInt64 { UInt64(metadata.version) }
    /// The memory that the file needs while it is open; an estimate if an older release wrote it.
    package var memoryBytes: Int { metadata.estimatedIndexBytes }

    init(_ metadata: SSTableMetadata, level: Int, in directory: String) {
        self.level = level
        self.metadata = metadata
        path = directory + "/" + metadata.name
    }

    /// Whether the table may hold rows outside `slots`, which a split has left behind.
    package func mayHoldRows(outside slots: Range<Int>, _ rule: RowSlots) -> Bool {
        metadata.mayHoldRows(outside: slots, rule)
    }

    /// Whether `key` lies within the table's key range.
    package func mayHold(_ key: [UInt8]) -> Bool {
        !isValueFile && compareKeys(metadata.smallest, key) <= 0 && !metadata.endsBefore(key)
    }
}
