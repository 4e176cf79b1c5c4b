/// The checksum of RDB files and DUMP payloads: the Jones polynomial, reflected, starting at 0.
struct CRC64 {
    private static let table: [UInt64] = (0..<256).map { (byte: UInt64) in
        (0..<8).reduce(byte) { crc, _ in crc & 1 == 1 ? (crc >> 1) ^ 0x95ac_9329_ac4b_c9b5 : crc >> 1 }
    }

    private(set) var value: UInt64 = 0

    static func of(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        var crc = CRC64()
        crc.add(bytes)
        return crc.value
    }

    mutating func add(_ bytes: ArraySlice<UInt8>) {
        let table = Self.table
        var crc = value
        for byte in bytes { crc = table[Int(UInt8(truncatingIfNeeded: crc) ^ byte)] ^ (crc >> 8) }
        value = crc
    }
}
