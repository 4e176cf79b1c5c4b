import KVEnvironment

/// A deterministic random number generator (SplitMix64 by Steele, Lea and Flood, 2014).
// SENDABLE: the simulator runs in one thread.
package final class SeededRandomness: Randomness, RandomNumberGenerator, @unchecked Sendable {
    private var state: UInt64

    package init(seed: UInt64) {
        state = seed
    }

    /// The next number, uniform over all 64 bits.
    package func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }

    /// A number in `0 ..< bound`.
    /// - Precondition: `bound > 0`.
    package func below(_ bound: Int) -> Int {
        precondition(bound > 0, "nothing is below \(bound)")
        return Int(next() % UInt64(bound))
    }

    /// One of the elements; nil if there is none.
    package func pick<Element>(_ elements: [Element]) -> Element? {
        elements.isEmpty ? nil : elements[below(elements.count)]
    }

    /// True with this probability, 0 … 1.
    package func chance(_ probability: Double) -> Bool {
        guard probability > 0 else { return false }
        return Double(next() >> 11) * 0x1p-53 < probability
    }

    /// Derives an independent generator from this one.
    package func split() -> SeededRandomness {
        SeededRandomness(seed: next())
    }
}

extension SeededRandomness {
    /// Bytes that cannot be compressed.
    ///
    /// Tests draw millions of them, so the loop belongs in this module, which is optimized.
    package func bytes(count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(truncatingIfNeeded: next()) } }
}
