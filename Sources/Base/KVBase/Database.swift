// docs/formats/tablet-rows.md
//
//   key in database n > 0     ff "kv:db:" ff · u8 n · u16 CRC16 of these nine bytes, big-endian · name

/// One of the numbered keyspaces that Redis clients choose with SELECT.
///
/// Keys of database 0 are stored unchanged; other keys get their database's prefix. The prefix ends with its own CRC16,
/// which resets the running checksum. A name therefore has the same slot in every database.
package struct Database: Hashable, Comparable, Sendable {
    /// How many databases clients can select.
    package static let count = 16
    package static let first = Database(number: 0)
    /// The databases that clients can select, in order.
    package static let selectable = (0..<count).map { Database(number: $0) }
    /// Holds the cluster's own keys; no client can select it.
    package static let system = Database(number: count)
    /// The bytes with which all prefixes begin.
    package static let reserved: [UInt8] = [0xff] + Array("kv:db:".utf8) + [0xff]
    package static let prefixCount = 11

    private static let prefixes: [[UInt8]] = (0...count).map { number in
        guard number > 0 else { return [] }
        let start = reserved + [UInt8(number)]
        let checksum = start.withUnsafeBytes(crc16)
        return start + [UInt8(checksum >> 8), UInt8(checksum & 0xff)]
    }

    package let number: Int

    private init(number: Int) { self.number = number }

    /// The database that clients select by this number; nil if there is none.
    package init?(_ number: some BinaryInteger) {
        guard number >= 0, number < Self.count else { return nil }
        self.number = Int(number)
    }

    /// The database of a stored key.
    @inline(__always)
    package init(of key: some RandomAccessCollection<UInt8>) {
        number = key.first == 0xff ? Self.number(in: key) : 0
    }

    private static func number(in key: some RandomAccessCollection<UInt8>) -> Int {
        guard let number = key.dropFirst(reserved.count).first.map(Int.init), number <= count else { return 0 }
        return key.starts(with: prefixes[number]) ? number : 0
    }

    /// Whether a name starts with the reserved bytes, so that no key of database 0 can have it.
    @inline(__always)
    package static func isReserved(_ name: some Collection<UInt8>) -> Bool {
        name.first == 0xff && name.starts(with: reserved)
    }

    /// Empty for database 0.
    package var prefix: [UInt8] { Self.prefixes[number] }

    /// The key under which a name is stored in this database.
    package func stored(_ name: some Sequence<UInt8>) -> [UInt8] { prefix + name }

    /// Strips the database prefix from a stored key.
    package static func name<Key: RandomAccessCollection<UInt8>>(of key: Key) -> Key.SubSequence {
        key.dropFirst(Database(of: key) == .first ? 0 : prefixCount)
    }

    package static func < (a: Self, b: Self) -> Bool { a.number < b.number }
}

/// A set of the databases that clients can select.
package struct DatabaseSet: Equatable, Sendable {
    /// One bit for each database; this value is part of the disk and wire formats.
    package var rawValue: UInt16

    package static let all = DatabaseSet(rawValue: .max)
    package static let none = DatabaseSet(rawValue: 0)

    package init(rawValue: UInt16) { self.rawValue = rawValue }
    package init(_ database: Database) { rawValue = UInt16(truncatingIfNeeded: 1 << database.number) }
    package init(_ databases: [Database]) { rawValue = databases.reduce(0) { $0 | DatabaseSet($1).rawValue } }

    package mutating func formUnion(_ other: DatabaseSet) { rawValue |= other.rawValue }

    package func intersection(_ other: DatabaseSet) -> DatabaseSet { DatabaseSet(rawValue: rawValue & other.rawValue) }

    package func contains(_ database: Database) -> Bool { Int(rawValue) >> database.number & 1 == 1 }
}
