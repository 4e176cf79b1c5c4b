import KVBase

extension CRC32C {
    /// Continues the checksum `seed` over `count` zeros, in logarithmic time.
    ///
    /// Each zero multiplies the remainder by x⁸. The highest bit of a word stands for x⁰.
    static func checksum(zeros count: Int, seed: UInt32) -> UInt32 {
        var (remainder, power, rest) = (~seed, UInt32(1) << 23, count)
        while rest > 0 {
            if rest & 1 == 1 { remainder = product(remainder, power) }
            (power, rest) = (product(power, power), rest >> 1)
        }
        return ~remainder
    }

    /// Multiplies modulo the Castagnoli polynomial.
    private static func product(_ a: UInt32, _ b: UInt32) -> UInt32 {
        var (a, b, sum) = (a, b, UInt32(0))
        while a != 0 {
            if a >= 0x8000_0000 { sum ^= b }
            a <<= 1
            b = b & 1 == 1 ? (b >> 1) ^ 0x82f6_3b78 : b >> 1
        }
        return sum
    }
}
