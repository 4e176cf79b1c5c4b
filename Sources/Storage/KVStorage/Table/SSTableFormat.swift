import KVLog

/// The constants of the table format, described in docs/formats/sstable.md.
enum SSTableFormat {
    static let headerMagic: UInt64 = 0x3154_5353_5645_564b
    static let footerMagic: UInt64 = 0x3146_5353_5645_564b
    /// The version of a table that needs nothing of `extendedVersion`, so that every release can read it.
    static let version: UInt16 = 1
    /// The version of a table that has partitions, or references to value files.
    static let extendedVersion: UInt16 = 2
    static let versions = version...extendedVersion
    static let headerSize = 32
    static let footerSize = 64
    static let blockHeaderSize = 16
    /// The size of one restart offset.
    ///
    /// An uncompressed block ends with its restart offsets and then their count, each stored as a u32.
    static let restartSize = 4

    enum BlockType {
        static let data: UInt8 = 1
        static let index: UInt8 = 2
        static let filter: UInt8 = 3
        static let meta: UInt8 = 4
        static let ranges: UInt8 = 5
        static let partition: UInt8 = 6
    }

    enum Codec {
        static let raw: UInt8 = 0
        static let zstd: UInt8 = 1
    }

    /// The tags of the properties in the meta block; a reader may skip unknown odd tags.
    enum Property {
        static let entryCount: UInt64 = 1
        static let tombstoneCount: UInt64 = 3
        static let rawKeyBytes: UInt64 = 5
        static let rawValueBytes: UInt64 = 7
        static let dataBytes: UInt64 = 9
        static let sequenceMin: UInt64 = 11
        static let sequenceMax: UInt64 = 13
        static let level: UInt64 = 15
        static let reason: UInt64 = 17
        static let job: UInt64 = 19
        static let engineVersion: UInt64 = 21
        static let keyCount: UInt64 = 23
        static let codecLevel: UInt64 = 25
        static let expiryIndex: UInt64 = 27
        static let separatedBytes: UInt64 = 29
        // Even tags mark required fields: a reader that does not understand one cannot return correct results.
        static let smallest: UInt64 = 2
        static let largest: UInt64 = 4
        static let rangesOffset: UInt64 = 6
        static let rangesLength: UInt64 = 8
        static let rangeCount: UInt64 = 10
        static let largestIsExclusive: UInt64 = 12
        static let partitions: UInt64 = 14
    }

    enum Expiry {
        static let stepMilliseconds: UInt64 = 16
        /// The highest step to which an expiry time can be rounded; all later times map to this step.
        static let stepMax: UInt64 = 1 << 40 - 1
        /// The size at which a page of the expiry index is closed and a new page is started.
        static let pageBytes = 2 << 10
    }

    static let suffix = ".sst"
    static let valueFileSuffix = ".blob"

    static func name(_ number: UInt64, isValueFile: Bool = false) -> String {
        paddedNumber(number) + (isValueFile ? valueFileSuffix : suffix)
    }

    /// Whether a name or path is that of a table or a value file, which have the same format.
    static func isTable(_ name: String) -> Bool { name.hasSuffix(suffix) || name.hasSuffix(valueFileSuffix) }
}

/// The offset and length of a block in its file, including the block's header.
struct BlockHandle: Equatable, Sendable {
    var offset: UInt64
    var length: UInt32

    /// Whether the block ends at or before `end`.
    func isInside(_ end: UInt64) -> Bool { offset <= end && UInt64(length) <= end - offset }
}

/// Why a table was written; stored as a number in its properties.
enum SSTableReason: UInt64, Sendable {
    case flush = 1
    case compaction = 2
    /// The table was ingested; only earlier releases wrote tables for this reason.
    case ingest = 3
}
