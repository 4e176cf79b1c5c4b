package import KVBase
package import KVRequests
package import KVStorage

// The rows of a shard's history of changes. docs/formats/tablet-rows.md
//
//   key      0x04 · u64 last revision, big-endian
//   value    varint logged time · varint bytes of all earlier rows · varint (last revision − base) · changes
//   change   u8 (kind + 16 × type) · varint (revision − base) · varint length · key
//
// A row holds the changes after the previous row's last revision, through its own.

/// Constants that determine the stored history rows; changing one requires a new feature level.
package enum HistoryFormat {
    package static let prefix: UInt8 = 4
    /// The exclusive upper bound of history row keys.
    package static let end: UInt8 = 5
    static let keyBytes = 9
    /// A new row starts once the current row reaches this size, so that readers never skip many changes within a row.
    static let rowBytes = 8 << 10

    /// The key of the row that ends with this revision.
    package static func key(_ revision: UInt64) -> [UInt8] {
        [prefix] + withUnsafeBytes(of: revision.bigEndian, Array.init)
    }

    /// Decodes a history row's key, which holds the last revision that the row covers.
    ///
    /// Returns nil if the key does not belong to a history row.
    package static func revision(ofKey key: UnsafeRawBufferPointer) -> UInt64? {
        guard key.count == keyBytes, key[0] == prefix else { return nil }
        return UInt64(bigEndian: key.loadUnaligned(fromByteOffset: 1, as: UInt64.self))
    }
}

/// One change in a row of the history.
///
/// SAFETY: `key` is a view into the row.
package struct RecordedChange {
    /// How the key changed, regardless of the command.
    ///
    /// The raw values are part of the storage format.
    package enum Kind: UInt8, Sendable, CaseIterable {
        /// The key has a new value, or its collection has changed.
        case set = 0
        case expire = 1
        case persist = 2
        case del = 3
        /// The sweeper removed the key.
        case expired = 4
        /// Databases were flushed; `key` holds a little-endian `DatabaseSet`.
        case flush = 5
        /// The key was removed to keep a cache within its limit.
        case evicted = 6

        package var leavesKey: Bool { rawValue < Self.del.rawValue }

        package var event: KeyEvent {
            switch self {
            case .set: .set
            case .expire: .expire
            case .persist: .persist
            case .del: .del
            case .expired: .expired
            case .flush: .flush
            case .evicted: .evicted
            }
        }
    }

    package let kind: Kind
    /// The value's type after the change, or `.string` as a placeholder if the key was removed.
    package let type: ValueType
    package let revision: UInt64
    package let key: UnsafeRawBufferPointer

    /// The databases that a `flush` has cleared; empty for other kinds.
    package var databases: [Database] {
        guard kind == .flush else { return [] }
        let cleared = DatabaseSet(rawValue: UInt16(littleEndian: key.loadUnaligned(as: UInt16.self)))
        return (0..<Database.count).compactMap { Database($0) }.filter(cleared.contains)
    }

    /// Decodes a change.
    ///
    /// The change's revision is stored as an offset from `base`. The offset must not exceed `span`.
    init(_ reader: inout ByteReader, base: UInt64, span: UInt64) throws(DecodingError) {
        let start = reader.offset
        let number = try reader.readByte()
        let distance = try reader.readVarint()
        key = try reader.readLengthPrefixed()
        guard let kind = Kind(rawValue: number & 15), let type = ValueType(rawValue: number >> 4),
            distance > 0, distance <= span, kind != .flush || key.count == 2
        else { throw .invalid(offset: start, what: "a change of kind \(number) at distance \(distance)") }
        (self.kind, self.type, revision) = (kind, type, base + distance)
    }
}

/// Decodes the changes in one history row.
///
/// SAFETY: this struct points into the row's value, so the caller must keep that value alive.
package struct HistoryRow {
    /// The highest revision that this row covers.
    ///
    /// All changes in later rows have higher revisions.
    package let lastRevision: UInt64
    /// The logged time of the changes in this row.
    package let time: UInt64
    /// The shard's `HistoryMark.addedBytes` before this row.
    package let earlierBytes: UInt64
    private let span: UInt64
    private var reader: ByteReader

    package init(lastRevision: UInt64, _ value: UnsafeRawBufferPointer) throws(DecodingError) {
        self.lastRevision = lastRevision
        reader = ByteReader(value)
        time = try reader.readVarint()
        earlierBytes = try reader.readVarint()
        span = try reader.readVarint()
        guard span <= lastRevision else { throw .invalid(offset: reader.offset, what: "a span of \(span) revisions") }
    }

    /// The next change; nil at the end of the row.
    package mutating func next() throws(DecodingError) -> RecordedChange? {
        reader.isAtEnd ? nil : try RecordedChange(&reader, base: lastRevision - span, span: span)
    }
}

extension TabletMark.Flags {
    /// Every change of a user's key is added to the history.
    package static let keepsHistory = TabletMark.Flags(rawValue: 32)
}
