package import KVBase

// The keys of a keyspace's rows. Integers are big-endian. docs/formats/etcd.md
//
//   0x05 · u16 slot · 'a' · u64 lease · key               empty; the key belongs to the lease
//                     'k' · key                           the EtcdHead of a live key
//                     'l' · u64 lease                     EtcdLease
//                     'o' · escaped key · u64 end         the EtcdHead of a version that revision `end` replaced
//                     's'                                 EtcdState
//                     'v' · u64 revision · u32 position   EtcdChange, and then the value
//
//   escaped key       00 becomes 00 ff, and the key ends with 00 00

/// Makes the row keys of one keyspace.
package struct EtcdRowFormat: Sendable {
    package enum Kind: UInt8, Sendable {
        case attachment = 0x61
        case live = 0x6b
        case lease = 0x6c
        case old = 0x6f
        case state = 0x73
        case change = 0x76
    }

    package static let prefix: UInt8 = 5
    package static let end: UInt8 = 6
    /// The length of the prefix, the slot and the kind.
    package static let headerBytes = 4

    package let slot: Slot

    package init(_ slot: Slot) { self.slot = slot }

    package var state: [UInt8] { start(.state) }

    package func start(_ kind: Kind, room: Int = 12) -> [UInt8] {
        var row: [UInt8] = []
        row.reserveCapacity(Self.headerBytes + room)
        row.append(Self.prefix)
        row.append(bigEndian: slot.rawValue)
        row.append(kind.rawValue)
        return row
    }

    package func end(_ kind: Kind) -> [UInt8] { EtcdKeyRange(prefix: start(kind)).end }

    package func live(_ key: [UInt8]) -> [UInt8] {
        var row = start(.live, room: key.count)
        row += key
        return row
    }

    package func old(_ key: [UInt8], end: Int64) -> [UInt8] {
        var row: [UInt8] = []
        key.withUnsafeBytes { write(old: $0, end: end, to: &row) }
        return row
    }

    /// Like `old`, but reuses `row`, which must be empty or the result of an earlier call.
    func write(old key: UnsafeRawBufferPointer, end: Int64, to row: inout [UInt8]) {
        if row.isEmpty { row = start(.old, room: key.count + 10) } else { row.removeSubrange(Self.headerBytes...) }
        for byte in key {
            row.append(byte)
            if byte == 0 { row.append(0xff) }
        }
        row.append(bigEndian: UInt16(0))
        row.append(bigEndian: end)
    }

    package func change(_ place: EtcdPlace) -> [UInt8] {
        var row = start(.change)
        row.append(bigEndian: place.revision)
        row.append(bigEndian: place.position)
        return row
    }

    package func lease(_ id: Int64) -> [UInt8] {
        var row = start(.lease)
        row.append(bigEndian: id)
        return row
    }

    package func attachment(_ key: [UInt8], to lease: Int64) -> [UInt8] {
        var row = start(.attachment, room: key.count + 8)
        row.append(bigEndian: lease)
        row += key
        return row
    }
}

/// A decoded row of a keyspace.
package enum EtcdRow: Equatable, Sendable {
    case attachment(key: [UInt8], lease: Int64)
    case live(key: [UInt8], EtcdHead)
    case lease(id: Int64, EtcdLease)
    case old(key: [UInt8], end: Int64, EtcdHead)
    case state(EtcdState)
    /// The row ends with the value, whose length is in the change's head.
    case change(EtcdPlace, EtcdChange)

    /// - Throws: a `DecodingError`.
    package init(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws {
        self = try key.decoded { reader in
            func readBigEndian<Number: FixedWidthInteger>() throws -> Number {
                try reader.readLittleEndian(Number.self).byteSwapped
            }
            func readRest() throws -> [UInt8] { [UInt8](try reader.readBytes(reader.remaining)) }
            _ = try reader.readBytes(EtcdRowFormat.headerBytes - 1)
            switch try reader.readCase() as EtcdRowFormat.Kind {
            case .attachment:
                let lease: Int64 = try readBigEndian()
                return .attachment(key: try readRest(), lease: lease)
            case .live: return try .live(key: readRest(), value.decoded(EtcdHead.init))
            case .lease: return try .lease(id: readBigEndian(), value.decoded(EtcdLease.init))
            case .old: return try .old(key: reader.readEscaped(), end: readBigEndian(), value.decoded(EtcdHead.init))
            case .state: return .state(try value.decoded(EtcdState.init))
            case .change:
                return try .change(EtcdPlace(readBigEndian(), readBigEndian()), value.decoded(EtcdChange.init))
            }
        }
    }
}

extension ByteReader {
    fileprivate mutating func readEscaped() throws -> [UInt8] {
        var key: [UInt8] = []
        key.reserveCapacity(remaining)
        while true {
            let byte = try readByte()
            if byte == 0, try readByte() == 0 { return key }
            key.append(byte)
        }
    }
}
