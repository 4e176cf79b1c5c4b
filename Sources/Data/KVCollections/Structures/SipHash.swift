/// SipHash-1-3, which places members in buckets.
///
/// Each collection has a secret seed, so a client cannot choose members that all land in one bucket. Swift's own hasher
/// would not do, because its results differ between processes.
struct SipHash {
    private var v: (UInt64, UInt64, UInt64, UInt64)

    static func hash(_ bytes: UnsafeRawBufferPointer, seed: UInt64, _ secondSeed: UInt64 = 0) -> UInt64 {
        var state = SipHash(
            v: (
                seed ^ 0x736f_6d65_7073_6575, secondSeed ^ 0x646f_7261_6e64_6f6d,
                seed ^ 0x6c79_6765_6e65_7261, secondSeed ^ 0x7465_6462_7974_6573
            )
        )
        var offset = 0
        while offset + 8 <= bytes.count {
            state.absorb(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)))
            offset += 8
        }
        var last = UInt64(truncatingIfNeeded: bytes.count) << 56
        for index in offset..<bytes.count { last |= UInt64(bytes[index]) << UInt64(8 * (index - offset)) }
        state.absorb(last)
        state.v.2 ^= 0xff
        for _ in 0..<3 { state.round() }
        return state.v.0 ^ state.v.1 ^ state.v.2 ^ state.v.3
    }

    @inline(__always)
    private mutating func absorb(_ word: UInt64) {
        v.3 ^= word
        round()
        v.0 ^= word
    }

    @inline(__always)
    private mutating func round() {
        func rotated(_ word: UInt64, _ bits: UInt64) -> UInt64 { word << bits | word >> (64 - bits) }
        v.0 &+= v.1
        v.2 &+= v.3
        v.1 = rotated(v.1, 13) ^ v.0
        v.3 = rotated(v.3, 16) ^ v.2
        v.0 = rotated(v.0, 32)
        v.2 &+= v.1
        v.0 &+= v.3
        v.1 = rotated(v.1, 17) ^ v.2
        v.3 = rotated(v.3, 21) ^ v.0
        v.2 = rotated(v.2, 32)
    }
}

/// A random number generator that gives the same sequence on every replica and in every release.
struct Draws {
    let seed: UInt64
    let secondSeed: UInt64
    private var count: UInt64 = 0

    init(seed: UInt64, _ secondSeed: UInt64) {
        self.seed = seed
        self.secondSeed = secondSeed
    }

    mutating func next() -> UInt64 {
        count += 1
        return withUnsafeBytes(of: count.littleEndian) { SipHash.hash($0, seed: seed, secondSeed) }
    }

    /// A number in `0..<bound`.
    mutating func below(_ bound: Int) -> Int { Int(next().multipliedFullWidth(by: UInt64(bound)).high) }
}
