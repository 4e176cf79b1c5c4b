package import KVBase
import KVCollections
import KVEtcd
package import KVRequests
package import KVStorage

// The layout of a tablet's rows. docs/formats/tablet-rows.md
//
//   key     0x01 · user key                              a user's row
//           0x00 · name                                  a row of the system's own
//           0x00 · 's' · u64 session                     a session (big-endian, SessionRecord)
//           0x00 · 'r' · u64 session · u64 sequence      the result of a request in a session (ReplyFormat)
//           0x00 · 't' · token                           a token's result (TokenRecord)
//           0x00 · 'd', 'g', 'l', 'p' · …                transactions across groups (RoundRows)
//           0x02, 0x03 · …                               the rows of spread collections (CollectionFormat)
//           0x04 · u64 revision                          the history of changes (HistoryFormat)
//           0x05 · u16 slot · …                          an etcd keyspace (EtcdRowFormat)
//   value   u8 flags · varint version [· varint expiry] [· u8 type] [· varint first · varint last field expiry] · bytes
//   flags   1 the expiry is there · 2 the type is there, and the bytes are a collection or a `StringHeader` ·
//           4 the field expiries are there
//   type    a ValueType; plus 128 if the value is in pages, which a string with a type always is

/// The constants and encoding of a tablet's rows.
package enum TabletRows {
    /// The first byte of the system's own rows.
    package static let internalPrefix: UInt8 = 0
    /// The first byte of users' rows.
    package static let userPrefix: UInt8 = 1
    /// The exclusive upper bound of user rows.
    package static let userEnd: UInt8 = 2
    /// The key prefix of rows that a memtable may overwrite in place.
    ///
    /// These rows are collection pages, which change often. Reading such a row requires a consistent view, but a
    /// collection's readers need one anyway because they read several rows.
    package static let rewrittenPrefix = CollectionFormat.pagePrefix

    static let hasExpiry: UInt8 = 1
    static let hasType: UInt8 = 2
    static let hasFieldExpiries: UInt8 = 4
    static let knownFlags: UInt8 = 7
    static let isSpread: UInt8 = 128
    /// The longest row key, including its prefix.
    static let keyBytesMax = 1 + Limits.keyBytesMax

    /// The row key of a user's key.
    package static func key(_ userKey: UnsafeRawBufferPointer) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(userKey.count + 1)
        bytes.append(userPrefix)
        bytes.append(contentsOf: userKey)
        return bytes
    }

    /// Builds the row key for a user key on the stack, and passes it to `body`.
    @inline(__always)
    package static func withRowKey<R>(of userKey: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> R) -> R {
        withUnsafeTemporaryAllocation(byteCount: userKey.count + 1, alignment: 1) { key in
            key[0] = userPrefix
            UnsafeMutableRawBufferPointer(rebasing: key[1...]).copyMemory(from: userKey)
            return body(UnsafeRawBufferPointer(key))
        }
    }

    /// The row key of one of the system's own rows.
    package static func internalKey(_ name: String) -> [UInt8] { [internalPrefix] + Array(name.utf8) }

    static let headerBytesMax = 1 + 10 + 10 + 1 + 10 + 10

    /// Writes the header that precedes the value in a user row, and returns its length.
    ///
    /// - Precondition: `destination` has room for `headerBytesMax`.
    static func writeHeader(
        version: UInt64,
        expiresAt: UInt64,
        kind: ValueKind = .string,
        to destination: UnsafeMutableRawBufferPointer
    ) -> Int {
        var count = 0
        func put(_ byte: UInt8) {
            destination[count] = byte
            count += 1
        }
        func put(varint value: UInt64) {
            var rest = value
            while rest >= 0x80 {
                put(UInt8(truncatingIfNeeded: rest) | 0x80)
                rest >>= 7
            }
            put(UInt8(truncatingIfNeeded: rest))
        }
        put(expiresAt == 0 ? 0 : hasExpiry)
        put(varint: version)
        if expiresAt != 0 { put(varint: expiresAt) }
        guard kind.type != .string || kind.isSpread else { return count }
        destination[0] |= hasType
        put(kind.type.rawValue | (kind.isSpread ? isSpread : 0))
        guard kind.firstFieldExpiry != 0 else { return count }
        destination[0] |= hasFieldExpiries
        put(varint: kind.firstFieldExpiry)
        put(varint: kind.lastFieldExpiry)
        return count
    }

    /// Tells the storage engine when a row expires, for its expiry index.
    ///
    /// SSTables store that index, so changing this rule changes the storage format.
    package static let expiry = RowExpiry(flags: [.holdsExpiries, .holdsRecords]) { key, keyCount, row, rowCount in
        TabletRows.firstExpiry(.init(start: key, count: keyCount), .init(start: row, count: rowCount))
    }

    /// Tells the storage engine which values may move into value files: strings, and the pages of long strings.
    ///
    /// A string's header stays in the table. The pages of collections stay too, because most are soon replaced.
    package static let values = RowValues(piecePrefix: CollectionFormat.pagePrefix) { key, keyCount, row, rowCount in
        let key = UnsafeRawBufferPointer(start: key, count: keyCount)
        guard key.first == TabletRows.userPrefix else { return PageKey(rowKey: key)?.part == .bytes ? 0 : -1 }
        guard let stored = try? StoredValue(.init(start: row, count: rowCount)), stored.kind.type == .string,
            !stored.kind.isSpread
        else { return -1 }
        return rowCount - stored.bytes.count
    }

    /// Tells the storage engine which half of a split keeps a row.
    ///
    /// The engine drops rows by this rule, so changing it changes the storage format.
    package static let slots = RowSlots(
        orderedPrefixes: CollectionFormat.headPrefix..<CollectionFormat.end,
        lastPrefix: EtcdRowFormat.prefix
    ) {
        let key = UnsafeRawBufferPointer(start: $0, count: $1)
        if key[0] == TabletRows.userPrefix { return Int(Slot(key: .init(rebasing: key[1...])).rawValue) }
        // The coordinator is the leader of the shard that has slot 0.
        return key.elementsEqual(RoundRows.closedRound) || key.starts(with: RoundRows.decisionPrefix) ? 0 : -1
    }

    /// The earliest expiry time of a row or any of its fields; 0 for never.
    ///
    /// A damaged row also yields 0, and the damage is reported when the row is read.
    @inline(__always)
    private static func firstExpiry(_ key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer) -> UInt64 {
        guard !key.isEmpty, !row.isEmpty else { return 0 }
        if key[0] == internalPrefix { return (try? RecordRows.expiry(key, row)) ?? 0 }
        guard key[0] == userPrefix, row[0] & (hasExpiry | hasFieldExpiries) != 0, let stored = try? StoredValue(row)
        else { return 0 }
        let (own, field) = (stored.expiresAt, stored.kind.firstFieldExpiry)
        return own == 0 || field == 0 ? max(own, field) : min(own, field)
    }

    /// The ranges of row keys that hold a database's user rows.
    static func userRanges(of database: Database) -> [(start: [UInt8], end: [UInt8])] {
        guard database != .first else { return ranges(around: Database.reserved, until: [userEnd]) }
        let start = [userPrefix] + database.prefix
        return [(start, start.successorOfPrefix)]
    }

    /// The row keys from the first user row to `end`, without the user keys that begin with `prefix`.
    static func ranges(around prefix: [UInt8], until end: [UInt8]) -> [(start: [UInt8], end: [UInt8])] {
        let excluded = [userPrefix] + prefix
        return [([userPrefix], excluded), (excluded.successorOfPrefix, end)]
    }

    /// The exclusive upper bound of the key prefixes that hold user data, including any collection pages.
    static func dataEnd(_ mark: TabletMark) -> UInt8 {
        mark.flags.contains(.holdsCollections) ? CollectionFormat.end : userEnd
    }
}

extension StoredValue {
    /// Decodes the value of a user's row.
    ///
    /// - Throws: `truncated`, `badVarint`, or `invalid` for an unknown flag or type, or an expiry of 0.
    package init(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        let flags = try reader.readByte()
        guard flags & ~TabletRows.knownFlags == 0 else { throw .invalid(offset: 0, what: "row flags \(flags)") }
        let version = try reader.readVarint()
        var expiresAt: UInt64 = 0
        if flags & TabletRows.hasExpiry != 0 {
            expiresAt = try reader.readVarint()
            guard expiresAt != 0 else { throw .invalid(offset: reader.offset - 1, what: "expiry 0") }
        }
        let kind = flags > TabletRows.hasExpiry ? try Self.readKind(&reader, flags) : .string
        self.init(version: version, expiresAt: expiresAt, bytes: try reader.readBytes(reader.remaining), kind: kind)
    }

    private static func readKind(_ reader: inout ByteReader, _ flags: UInt8) throws(DecodingError) -> ValueKind {
        guard flags & TabletRows.hasType != 0 else { throw .invalid(offset: 0, what: "row flags \(flags)") }
        let number = try reader.readByte()
        guard let type = ValueType(rawValue: number & ~TabletRows.isSpread), number != ValueType.string.rawValue,
            type.traits.hasFields || flags & TabletRows.hasFieldExpiries == 0
        else { throw .invalid(offset: reader.offset - 1, what: "type \(number)") }
        var kind = ValueKind(type)
        kind.isSpread = number & TabletRows.isSpread != 0
        guard flags & TabletRows.hasFieldExpiries != 0 else { return kind }
        kind.firstFieldExpiry = try reader.readVarint()
        kind.lastFieldExpiry = try reader.readVarint()
        guard kind.firstFieldExpiry != 0 else { throw .invalid(offset: reader.offset, what: "field expiry 0") }
        return kind
    }
}

extension TabletMark.Flags {
    /// Set once a row with an expiry has been written.
    ///
    /// If this flag is not set, the tablet has no keys that could expire.
    package static let holdsExpiries = TabletMark.Flags(rawValue: 2)
    /// Set once a session or an idempotency token has been stored.
    ///
    /// If this flag is not set, the tablet has no sessions or tokens that could expire.
    package static let holdsRecords = TabletMark.Flags(rawValue: 4)
    /// Set once a collection was stored.
    ///
    /// Without this flag, all keys are strings and there are no page rows.
    package static let holdsCollections = TabletMark.Flags(rawValue: 16)
    /// Set once a string was stored in pages, so that the backup of an outdated kvctl is refused.
    package static var holdsLongStrings: TabletMark.Flags { TabletMark.Flags(rawValue: 256) }
}
