/// The description of a finished table or value file, as stored in the manifest.
struct SSTableMetadata: Equatable, Sendable {
    var number: UInt64 = 0
    var uid: UInt64 = 0
    var size: UInt64 = 0
    var smallest: [UInt8] = []
    var largest: [UInt8] = []
    /// True if `largest` is the exclusive end of a range deletion.
    var largestIsExclusive = false
    var sequenceMin: UInt64 = 0
    var sequenceMax: UInt64 = 0
    var entryCount: UInt64 = 0
    var tombstoneCount: UInt64 = 0
    var rangeCount: UInt64 = 0
    /// The range of the table's expiry times, in `ExpiryIndex` steps.
    ///
    /// It is empty if no row expires, and nil if it is unknown.
    var expirySteps: Range<UInt64>?
    /// The size of the table's longest value; 0 if the size is unknown or below `longValueBytesMin`.
    var longValueBytes = 0
    /// The number of slots whose rows the table keeps; nil for the shard's range before any split.
    var slotCount: Int?
    /// The file's format version.
    var version = SSTableFormat.version
    var isValueFile = false
    /// For a value file, the total length of its values; for a table, that of the values that it refers to.
    var valueBytes: UInt64 = 0
    /// The memory that the file needs while it is open; 0 if an older release wrote the manifest.
    var indexBytes = 0
    /// Empty for a table.
    var compression = CompressionProfile()

    static let longValueBytesMin = 16 << 10

    var name: String { SSTableFormat.name(number, isValueFile: isValueFile) }

    /// A table's size together with its values in value files, before their compression.
    ///
    /// The size tells the cost of compacting the table, and the weight tells how much space that may free.
    var weight: UInt64 { size + valueBytes }

    /// `indexBytes`, or an estimate if that is unknown.
    var estimatedIndexBytes: Int { indexBytes > 0 ? indexBytes : Int(min(size, 1 << 40) / 64) }

    func mayHoldRows(outside slots: Range<Int>, _ rule: RowSlots) -> Bool {
        slotCount ?? .max > slots.count && rule.mayLeave(slots, from: smallest, through: largest)
    }
}
