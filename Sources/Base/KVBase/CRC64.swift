/// The checksum of RDB files and DUMP payloads: the Jones polynomial, reflected, starting at 0.
package struct CRC64: Sendable {
    /// Eight tables of 256 entries; table `n` has the checksum of a byte that is followed by `n` zeros.
    private static let tables: [UInt64] = {
        var tables = (0..<256).map { (byte: UInt64) in
            (0..<8).reduce(byte) { crc, _ in crc & 1 == 1 ? (crc >> 1) ^ 0x95ac_9329_ac4b_c9b5 : crc >> 1 }
        }
        for index in 0..<7 * 256 { tables.append(tables[Int(tables[index] & 0xff)] ^ (tables[index] >> 8)) }
        return tables
    }()

    package private(set) var value: UInt64 = 0

    package init() {}

    package static func of(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        var crc = CRC64()
        crc.add(bytes)
        return crc.value
    }

    package mutating func add(_ bytes: ArraySlice<UInt8>) {
        let tables = Self.tables
        var crc = value
        bytes.withUnsafeBytes { bytes in
            let wordsEnd = bytes.count & ~7
            for offset in stride(from: 0, to: wordsEnd, by: 8) {
                let word = crc ^ UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                crc = 0
                for place in 0..<8 { crc ^= tables[(7 - place) * 256 + Int((word >> (8 * place)) & 0xff)] }
            }
            for byte in bytes[wordsEnd...] { crc = tables[Int(UInt8(truncatingIfNeeded: crc) ^ byte)] ^ (crc >> 8) }
        }
        value = crc
    }
}
