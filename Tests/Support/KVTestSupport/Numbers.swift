/// A seeded random number generator, which returns the upper bits of a linear congruential generator.
package struct Numbers {
    private var state: UInt64
    package init(seed: UInt64) { state = seed &* 2 &+ 1 }
    package mutating func next() -> UInt64 {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return state >> 32
    }
    package mutating func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }
    package mutating func byte() -> UInt8 { UInt8(truncatingIfNeeded: next()) }

    /// Changes, inserts or removes a few bytes.
    package mutating func mutate(_ bytes: inout [UInt8]) {
        for _ in 0...below(3) where !bytes.isEmpty {
            switch below(3) {
            case 0: bytes[below(bytes.count)] = byte()
            case 1: bytes.insert(byte(), at: below(bytes.count + 1))
            default: bytes.remove(at: below(bytes.count))
            }
        }
    }
}
