/// One of the 16,384 hash slots, computed as in Redis Cluster.
///
/// The hash is the CRC16/XMODEM of the key, or of its hash tag: a non-empty part between the first `{` and the next
/// `}`.
@usableFromInline
package struct Slot: Hashable, Comparable, Sendable, RawRepresentable, CustomStringConvertible {
    package static let count = 16_384

    /// The number, 0 ..< 16,384.
    @usableFromInline package let rawValue: UInt16

    /// The slot with this number.
    /// - Precondition: `rawValue < 16,384`.
    @usableFromInline
    package init(rawValue: UInt16) {
        precondition(rawValue < Self.count, "slot \(rawValue) is not below \(Self.count)")
        self.rawValue = rawValue
    }

    /// The slot of a key.
    /// - Complexity: O(key length).
    package init(key: UnsafeRawBufferPointer) {
        self.rawValue = crc16(Self.hashedPart(of: key)) & 0x3fff
    }

    package init(key: [UInt8]) {
        self = key.withUnsafeBytes { Slot(key: $0) }
    }

    /// Returns a key of this slot that consists of `start` and two more bytes.
    ///
    /// - Precondition: `start` contains no `{`.
    package func key(startingWith start: [UInt8]) -> [UInt8] {
        // Two bytes are XORed into the checksum, which is then shifted 16 times. Undo those shifts.
        var before = rawValue
        for _ in 0..<16 { before = before & 1 != 0 ? (before ^ 0x1021) >> 1 | 0x8000 : before >> 1 }
        let suffix = before ^ start.withUnsafeBytes(crc16)
        return start + [UInt8(suffix >> 8), UInt8(suffix & 0xff)]
    }

    @inlinable
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }

    @usableFromInline package var description: String { String(rawValue) }

    private static func hashedPart(of key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard mayHoldTag(key), let open = key.firstIndex(of: UInt8(ascii: "{")) else { return key }
        guard let close = key[(open + 1)...].firstIndex(of: UInt8(ascii: "}")), close > open + 1 else { return key }
        return UnsafeRawBufferPointer(rebasing: key[(open + 1)..<close])
    }

    /// Whether the key may contain a hash tag, found by searching for `{` eight bytes at a time.
    ///
    /// The result is always true for keys shorter than eight bytes.
    private static func mayHoldTag(_ key: UnsafeRawBufferPointer) -> Bool {
        guard key.count >= 8 else { return true }
        let ones: UInt64 = 0x0101_0101_0101_0101
        func hasBrace(at offset: Int) -> Bool {
            let others =
                key.loadUnaligned(fromByteOffset: offset, as: UInt64.self) ^ (ones &* UInt64(UInt8(ascii: "{")))
            return (others &- ones) & ~others & (ones << 7) != 0
        }
        var offset = key.count &- 8
        while offset > 0 {
            if hasBrace(at: offset) { return true }
            offset &-= 8
        }
        return hasBrace(at: 0)
    }
}

/// Entry `256 * n + byte` holds the CRC of `byte` followed by `n` zero bytes.
private let crc16Table: [UInt16] = (0..<8 * 256).map { index in
    var crc = UInt16(index % 256) << 8
    for _ in 0..<8 * (1 + index / 256) { crc = crc & 0x8000 != 0 ? (crc << 1) ^ 0x1021 : crc << 1 }
    return crc
}

/// CRC-16/XMODEM by slicing-by-8, which avoids a data dependency between consecutive bytes.
func crc16(_ bytes: UnsafeRawBufferPointer) -> UInt16 {
    crc16Table.withUnsafeBufferPointer { table in
        var (crc, offset): (UInt16, Int) = (0, 0)
        while bytes.count &- offset >= 8 {
            let word = bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self).bigEndian ^ (UInt64(crc) << 48)
            crc = 0
            for zeros in 0..<8 {
                crc ^= table[256 &* zeros &+ Int(UInt8(truncatingIfNeeded: word &>> UInt64(8 &* zeros)))]
            }
            offset &+= 8
        }
        for byte in bytes[offset...] { crc = (crc << 8) ^ table[Int(UInt8(truncatingIfNeeded: crc >> 8) ^ byte)] }
        return crc
    }
}
