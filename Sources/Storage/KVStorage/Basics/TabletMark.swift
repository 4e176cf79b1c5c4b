package import KVBase

/// The applier's state after a batch, stored atomically with the batch's data.
///
/// After a tablet is opened, its mark identifies exactly which prefix of the log its data contains.
package struct TabletMark: Equatable, Sendable {
    /// The Raft index of the last applied entry.
    package var appliedIndex: LogIndex
    package var appliedTerm: Term
    /// The shard's revision counter.
    package var revision: UInt64
    /// The latest timestamp that a leader wrote to the log, in milliseconds of wall time.
    package var loggedTime: UInt64
    /// The shard's ownership epoch.
    package var epoch: Epoch
    package var flags: Flags
    /// A running hash of all applied mutations.
    package var chainedHash: UInt64
    /// The extent of the shard's history of changes.
    package var history = HistoryMark()
    /// The shard's slots; nil if the shard still has the range that it got when the cluster was created.
    package var slots: Range<Int>?
    /// The number of slots that the shard had before any split; 0 if unknown or if it was never split.
    ///
    /// It is used only to estimate sizes.
    package var initialSlotCount: UInt16 = 0

    package struct Flags: OptionSet, Sendable {
        package let rawValue: UInt64
        package init(rawValue: UInt64) { self.rawValue = rawValue }
        /// The shard is being moved, and serves no requests.
        package static let frozen = Flags(rawValue: 1)
        /// The shard left the group and its data was deleted; only the epoch remains.
        package static let released = Flags(rawValue: 8)
    }

    /// The default values describe a tablet to which nothing has been applied.
    package init(
        appliedIndex: LogIndex = 0,
        appliedTerm: Term = 0,
        revision: UInt64 = 0,
        loggedTime: UInt64 = 0,
        epoch: Epoch = Epoch(0),
        flags: Flags = [],
        chainedHash: UInt64 = 0
    ) {
        self.appliedIndex = appliedIndex
        self.appliedTerm = appliedTerm
        self.revision = revision
        self.loggedTime = loggedTime
        self.epoch = epoch
        self.flags = flags
        self.chainedHash = chainedHash
    }
}

/// The field tags of an encoded `TabletMark` (docs/formats/manifest.md).
///
/// A reader skips an unknown tag if it is odd, and rejects the mark if it is even.
enum TabletMarkFormat {
    static let appliedIndex: UInt64 = 2
    static let appliedTerm: UInt64 = 4
    static let revision: UInt64 = 6
    static let loggedTime: UInt64 = 8
    static let epoch: UInt64 = 10
    static let flags: UInt64 = 12
    static let chainedHash: UInt64 = 14
    static let historyGeneration: UInt64 = 16
    static let historyStart: UInt64 = 18
    static let historyAddedBytes: UInt64 = 20
    static let historyTrimmedBytes: UInt64 = 22
    static let historyOldestTime: UInt64 = 24
    static let slots: UInt64 = 26
    static let initialSlotCount: UInt64 = 27
    static let historyCountedSlots: UInt64 = 28
}

extension TabletMark {
    /// Encodes the non-zero fields; absent fields decode as zero.
    package func encode(into bytes: inout [UInt8]) {
        func append(_ tag: UInt64, _ value: UInt64) {
            if value != 0 { TagLength.append(tag, value, to: &bytes) }
        }
        append(TabletMarkFormat.appliedIndex, appliedIndex)
        append(TabletMarkFormat.appliedTerm, appliedTerm)
        append(TabletMarkFormat.revision, revision)
        append(TabletMarkFormat.loggedTime, loggedTime)
        append(TabletMarkFormat.epoch, epoch.rawValue)
        append(TabletMarkFormat.flags, flags.rawValue)
        append(TabletMarkFormat.chainedHash, chainedHash)
        append(TabletMarkFormat.historyGeneration, history.generation)
        append(TabletMarkFormat.historyStart, history.start)
        append(TabletMarkFormat.historyAddedBytes, history.addedBytes)
        append(TabletMarkFormat.historyTrimmedBytes, history.trimmedBytes)
        append(TabletMarkFormat.historyOldestTime, history.oldestTime)
        append(TabletMarkFormat.initialSlotCount, UInt64(initialSlotCount))
        guard let slots else { return }
        var field: [UInt8] = []
        field.append(slotRange: slots)
        TagLength.append(TabletMarkFormat.slots, field, to: &bytes)
        append(TabletMarkFormat.historyCountedSlots, UInt64(history.countedSlots))
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        self.init()
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let at = reader.offset
            let tag = try reader.readVarint()
            var field = ByteReader(try reader.readLengthPrefixed())
            switch tag {
            case TabletMarkFormat.appliedIndex: appliedIndex = try field.readVarint()
            case TabletMarkFormat.appliedTerm: appliedTerm = try field.readVarint()
            case TabletMarkFormat.revision: revision = try field.readVarint()
            case TabletMarkFormat.loggedTime: loggedTime = try field.readVarint()
            case TabletMarkFormat.epoch: epoch = Epoch(try field.readVarint())
            case TabletMarkFormat.flags: flags = Flags(rawValue: try field.readVarint())
            case TabletMarkFormat.chainedHash: chainedHash = try field.readVarint()
            case TabletMarkFormat.historyGeneration: history.generation = try field.readVarint()
            case TabletMarkFormat.historyStart: history.start = try field.readVarint()
            case TabletMarkFormat.historyAddedBytes: history.addedBytes = try field.readVarint()
            case TabletMarkFormat.historyTrimmedBytes: history.trimmedBytes = try field.readVarint()
            case TabletMarkFormat.historyOldestTime: history.oldestTime = try field.readVarint()
            case TabletMarkFormat.slots: slots = try field.readSlotRange()
            case TabletMarkFormat.initialSlotCount: initialSlotCount = UInt16(clamping: try field.readVarint())
            case TabletMarkFormat.historyCountedSlots: history.countedSlots = UInt16(clamping: try field.readVarint())
            default:
                guard tag % 2 == 1 else { throw .invalid(offset: at, what: "mark tag \(tag)") }
            }
        }
    }
}

/// Encodes fields as `varint tag · varint length · bytes`.
///
/// A reader may skip an unknown field only if its tag is odd.
enum TagLength {
    /// Appends a number, as a varint.
    static func append(_ tag: UInt64, _ value: UInt64, to bytes: inout [UInt8]) {
        bytes.append(varint: tag)
        bytes.append(varint: UInt64(varintSize(value)))
        bytes.append(varint: value)
    }

    static func append(_ tag: UInt64, _ value: [UInt8], to bytes: inout [UInt8]) {
        bytes.append(varint: tag)
        bytes.append(lengthPrefixed: value)
    }
}
