/// The operation of an entry.
///
/// These numbers are stored in tables and batches (docs/formats/sstable.md).
package enum WriteKind {
    package static let delete: UInt8 = 0
    package static let put: UInt8 = 1
    /// A range deletion.
    ///
    /// This kind appears only in batches, because memtables and tables store range deletions separately from point
    /// entries.
    package static let deleteRange: UInt8 = 2
    /// A put whose value is in a value file; this kind appears only in tables.
    package static let separated: UInt8 = 3
}

/// The sequence and the kind of an entry in one number: `sequence << 8 | kind`.
///
/// Entries of one key are ordered by descending tag.
package enum EntryTag {
    /// The greatest sequence: 56 bits.
    package static let sequenceMax: UInt64 = (1 << 56) - 1

    @inline(__always)
    static func make(_ sequence: UInt64, _ kind: UInt8) -> UInt64 { sequence << 8 | UInt64(kind) }

    @inline(__always)
    static func sequence(_ tag: UInt64) -> UInt64 { tag >> 8 }

    @inline(__always)
    static func kind(_ tag: UInt64) -> UInt8 { UInt8(truncatingIfNeeded: tag) }

    /// Whether the entry is a put, wherever its value is stored.
    @inline(__always)
    static func holdsValue(_ tag: UInt64) -> Bool { kind(tag) | 2 == WriteKind.separated }

    /// Whether the entry stores a `ValueReference` instead of its value.
    @inline(__always)
    static func isSeparated(_ tag: UInt64) -> Bool { kind(tag) == WriteKind.separated }

    /// Seeking to this tag finds the newest entry that is visible at `sequence`.
    @inline(__always)
    static func seek(_ sequence: UInt64) -> UInt64 { sequence << 8 | 0xff }
}
