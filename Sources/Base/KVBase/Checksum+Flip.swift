extension CRC32C {
    /// Finds the single flipped bit that explains a checksum mismatch; nil if there is none.
    ///
    /// `difference` is the computed checksum xor the stored one. The result is 8 · byte + bit, within the `count`
    /// checked bytes.
    ///
    /// A CRC is linear, so the effect of a flipped bit depends only on its distance from the end. The search tracks the
    /// effects of all eight bits from the last byte to the first.
    /// - Complexity: O(count), about 10 ns a byte.
    package static func flippedBit(count: Int, difference: UInt32) -> Int? {
        guard difference != 0 else { return nil }
        var left = (0..<8).map { table[1 << $0] }
        return left.withUnsafeMutableBufferPointer { left in
            table.withUnsafeBufferPointer { table in
                var byte = count - 1
                while byte >= 0 {
                    for bit in 0..<8 {
                        let value = left[bit]
                        if value == difference { return byte * 8 + bit }
                        left[bit] = table[Int(value & 0xff)] ^ (value >> 8)
                    }
                    byte -= 1
                }
                return nil
            }
        }
    }

    /// The CRC lookup table, indexed by byte (reflected polynomial 0x1EDC6F41).
    private static let table: [UInt32] = (0..<256).map { index in
        var value = UInt32(index)
        for _ in 0..<8 { value = value & 1 != 0 ? value >> 1 ^ 0x82f6_3b78 : value >> 1 }
        return value
    }
}
