import KVBase
import KVLog

/// One change of a tablet's durable state, written to the MANIFEST as one record: it takes effect whole or not at
/// all.
struct VersionEdit: Equatable, Sendable {
    struct Added: Equatable, Sendable {
        var level: Int
        var table: SSTableMetadata
    }

    /// Whether the edit replaces the whole state, as the first record of every MANIFEST does.
    var isSnapshot = false
    /// Whether the MANIFEST is padded to detect truncation (`LogFormat.isPadded`); set only with `isSnapshot`.
    var isFilePadded = false
    var added: [Added] = []
    var removed: [UInt64] = []
    /// The bytes of values that became garbage, by the number of their value file.
    var released: [UInt64: UInt64] = [:]
    /// The mark of the flushed data; always in the same edit as the tables that hold that data.
    var mark: TabletMark?
    var lastSequence: UInt64?
    var nextFileNumber: UInt64?
    /// The oldest segment of the tablet's own log that is still needed.
    var logNumber: UInt64?
    var identity: UInt64?
}

/// The tags of a record (docs/formats/manifest.md).
enum ManifestFormat {
    static let formatVersion: UInt64 = 1
    static let version: UInt64 = 2
    static let snapshot: UInt64 = 4
    static let filePadded: UInt64 = 1
    static let added: UInt64 = 6
    static let removed: UInt64 = 8
    static let mark: UInt64 = 10
    static let lastSequence: UInt64 = 12
    static let nextFileNumber: UInt64 = 14
    static let logNumber: UInt64 = 16
    static let identity: UInt64 = 18
    static let released: UInt64 = 20

    /// The highest valid file number.
    static let fileNumberMax: UInt64 = 1 << 48

    enum Table {
        static let level: UInt64 = 2
        static let number: UInt64 = 4
        static let uid: UInt64 = 6
        static let size: UInt64 = 8
        static let smallest: UInt64 = 10
        static let largest: UInt64 = 12
        static let largestIsExclusive: UInt64 = 14
        static let sequenceMin: UInt64 = 16
        static let sequenceMax: UInt64 = 18
        static let entryCount: UInt64 = 1
        static let tombstoneCount: UInt64 = 3
        static let rangeCount: UInt64 = 5
        static let expirySteps: UInt64 = 7
        static let longValueBytes: UInt64 = 9
        static let slotCount: UInt64 = 11
        static let indexBytes: UInt64 = 13
        static let compression: UInt64 = 15
        static let valueBytes: UInt64 = 20
        static let version: UInt64 = 22
    }

    static func name(_ number: UInt64) -> String { "MANIFEST-" + paddedNumber(number) }
}

extension VersionEdit {
    /// Creates an edit that replaces the whole state with the files of `version`.
    init(listing version: Version) {
        self.init(isSnapshot: true, released: version.values.deadBytes)
        added = version.allFiles.map { Added(level: $0.level, table: $0.file.recordedMetadata) }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        TagLength.append(ManifestFormat.version, ManifestFormat.formatVersion, to: &bytes)
        if isSnapshot { TagLength.append(ManifestFormat.snapshot, 1, to: &bytes) }
        if isFilePadded { TagLength.append(ManifestFormat.filePadded, 1, to: &bytes) }
        if let identity { TagLength.append(ManifestFormat.identity, identity, to: &bytes) }
        for number in removed { TagLength.append(ManifestFormat.removed, number, to: &bytes) }
        for table in added { TagLength.append(ManifestFormat.added, table.encoded, to: &bytes) }
        if !released.isEmpty {
            var field: [UInt8] = []
            for (number, count) in released.ordered(by: { $0.key < $1.key }) {
                field.append(varint: number)
                field.append(varint: count)
            }
            TagLength.append(ManifestFormat.released, field, to: &bytes)
        }
        if let mark {
            var field: [UInt8] = []
            mark.encode(into: &field)
            TagLength.append(ManifestFormat.mark, field, to: &bytes)
        }
        if let lastSequence { TagLength.append(ManifestFormat.lastSequence, lastSequence, to: &bytes) }
        if let nextFileNumber { TagLength.append(ManifestFormat.nextFileNumber, nextFileNumber, to: &bytes) }
        if let logNumber { TagLength.append(ManifestFormat.logNumber, logNumber, to: &bytes) }
        return bytes
    }

    init(decoding bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        self.init()
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let at = reader.offset
            let tag = try reader.readVarint()
            let content = try reader.readLengthPrefixed()
            var field = ByteReader(content)
            switch tag {
            case ManifestFormat.version:
                let version = try field.readVarint()
                guard version == ManifestFormat.formatVersion else {
                    throw .invalid(offset: at, what: "manifest format version \(version)")
                }
            case ManifestFormat.snapshot: isSnapshot = try field.readVarint() != 0
            case ManifestFormat.filePadded: isFilePadded = try field.readVarint() != 0
            case ManifestFormat.added: added.append(try Added(decoding: content))
            case ManifestFormat.removed: removed.append(try field.readVarint())
            case ManifestFormat.released:
                while !field.isAtEnd {
                    let number = try field.readVarint()
                    released[number] = try field.readVarint()
                }
            case ManifestFormat.mark: mark = try TabletMark(decoding: content)
            case ManifestFormat.lastSequence: lastSequence = try field.readVarint()
            case ManifestFormat.nextFileNumber: nextFileNumber = try field.readVarint()
            case ManifestFormat.logNumber: logNumber = try field.readVarint()
            case ManifestFormat.identity: identity = try field.readVarint()
            default:
                guard tag % 2 == 1 else { throw .invalid(offset: at, what: "manifest tag \(tag)") }
            }
        }
        try checkNumbers()
    }

    /// Rejects implausibly large numbers, which could overflow when incremented.
    private func checkNumbers() throws(DecodingError) {
        func check(_ number: UInt64?, _ name: String, _ bound: UInt64 = 1 << 62) throws(DecodingError) {
            guard let number, number >= bound else { return }
            throw .invalid(offset: 0, what: "\(name) \(number)")
        }
        try check(lastSequence, "last sequence", EntryTag.sequenceMax / 2)
        try check(nextFileNumber, "next file")
        try check(logNumber, "own log from segment", 1 << 31)
        try check(mark?.appliedIndex, "applied index")
        try check(mark?.appliedTerm, "applied term")
        try check(mark?.revision, "revision")
        try check(mark?.history.addedBytes, "bytes of history")
        for table in added {
            try check(table.table.number, "table")
            try check(table.table.size, "size")
            try check(table.table.valueBytes, "bytes of values", 1 << 48)
            try check(UInt64(table.table.indexBytes), "bytes of an index", 1 << 40)
            try check(table.table.sequenceMax, "sequence", EntryTag.sequenceMax / 2)
        }
    }
}

extension VersionEdit.Added {
    var encoded: [UInt8] {
        typealias Tag = ManifestFormat.Table
        var bytes: [UInt8] = []
        TagLength.append(Tag.level, UInt64(level), to: &bytes)
        TagLength.append(Tag.number, table.number, to: &bytes)
        TagLength.append(Tag.uid, table.uid, to: &bytes)
        TagLength.append(Tag.size, table.size, to: &bytes)
        TagLength.append(Tag.smallest, table.smallest, to: &bytes)
        TagLength.append(Tag.largest, table.largest, to: &bytes)
        TagLength.append(Tag.largestIsExclusive, table.largestIsExclusive ? 1 : 0, to: &bytes)
        TagLength.append(Tag.sequenceMin, table.sequenceMin, to: &bytes)
        TagLength.append(Tag.sequenceMax, table.sequenceMax, to: &bytes)
        TagLength.append(Tag.entryCount, table.entryCount, to: &bytes)
        TagLength.append(Tag.tombstoneCount, table.tombstoneCount, to: &bytes)
        TagLength.append(Tag.rangeCount, table.rangeCount, to: &bytes)
        if table.longValueBytes > 0 { TagLength.append(Tag.longValueBytes, UInt64(table.longValueBytes), to: &bytes) }
        if let count = table.slotCount { TagLength.append(Tag.slotCount, UInt64(count), to: &bytes) }
        if table.indexBytes > 0 { TagLength.append(Tag.indexBytes, UInt64(table.indexBytes), to: &bytes) }
        if !table.compression.isEmpty { TagLength.append(Tag.compression, table.compression.encoded, to: &bytes) }
        if table.valueBytes > 0 { TagLength.append(Tag.valueBytes, table.valueBytes, to: &bytes) }
        if table.version > SSTableFormat.version { TagLength.append(Tag.version, UInt64(table.version), to: &bytes) }
        if let steps = table.expirySteps {
            var field: [UInt8] = []
            field.append(expirySteps: steps)
            TagLength.append(Tag.expirySteps, field, to: &bytes)
        }
        return bytes
    }

    init(decoding bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        typealias Tag = ManifestFormat.Table
        var table = SSTableMetadata()
        var level: UInt64 = 0
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let at = reader.offset
            let tag = try reader.readVarint()
            let content = try reader.readLengthPrefixed()
            var field = ByteReader(content)
            switch tag {
            case Tag.level: level = try field.readVarint()
            case Tag.number: table.number = try field.readVarint()
            case Tag.uid: table.uid = try field.readVarint()
            case Tag.size: table.size = try field.readVarint()
            case Tag.smallest: table.smallest = [UInt8](content)
            case Tag.largest: table.largest = [UInt8](content)
            case Tag.largestIsExclusive: table.largestIsExclusive = try field.readVarint() != 0
            case Tag.sequenceMin: table.sequenceMin = try field.readVarint()
            case Tag.sequenceMax: table.sequenceMax = try field.readVarint()
            case Tag.entryCount: table.entryCount = try field.readVarint()
            case Tag.tombstoneCount: table.tombstoneCount = try field.readVarint()
            case Tag.rangeCount: table.rangeCount = try field.readVarint()
            case Tag.longValueBytes: table.longValueBytes = Int(clamping: try field.readVarint())
            case Tag.indexBytes: table.indexBytes = Int(clamping: try field.readVarint())
            case Tag.compression: table.compression = try CompressionProfile(decoding: &field)
            case Tag.valueBytes: table.valueBytes = try field.readVarint()
            case Tag.version:
                table.version = UInt16(clamping: try field.readVarint())
                guard SSTableFormat.versions.contains(table.version) else {
                    throw .invalid(offset: at, what: "table format version \(table.version)")
                }
            case Tag.slotCount:
                let count = try field.readVarint()
                guard count > 0, count <= Slot.count else { throw .invalid(offset: at, what: "\(count) slots") }
                table.slotCount = Int(count)
            case Tag.expirySteps: table.expirySteps = try field.readExpirySteps()
            default:
                guard tag % 2 == 1 else { throw .invalid(offset: at, what: "table tag \(tag)") }
            }
        }
        table.isValueFile = level == UInt64(Version.valueLevel) && table.valueBytes > 0
        guard level < UInt64(Version.levelCount) || table.isValueFile else {
            throw .invalid(offset: 0, what: "level \(level)")
        }
        self.init(level: Int(level), table: table)
    }
}
