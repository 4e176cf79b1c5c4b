/// Chooses which record to access next, using YCSB's distributions.
struct RecordChooser {
    private var zipf: Zipf
    private let prefersLatest: Bool
    private let initialCount: UInt64

    init(count: UInt64, prefersLatest: Bool) {
        self.prefersLatest = prefersLatest
        initialCount = count
        // YCSB's scrambled distribution always draws from ten billion ranks, and hashes the rank to a record.
        zipf = prefersLatest ? Zipf(count: count) : Zipf(count: 10_000_000_000, zeta: 26.469_028_201_783_02)
    }

    /// Draws a record number below `count`; `count` must never decrease between calls.
    @inline(__always)
    mutating func draw(_ random: UInt64, count: UInt64) -> UInt64 {
        // Use the initial count as the modulus, so that inserts do not change which records are popular.
        guard prefersLatest else { return ycsbHash(zipf.rank(random: random)) % initialCount }
        zipf.grow(to: count)
        return count - 1 - zipf.rank(random: random)
    }
}

/// YCSB's hash function: 64-bit FNV-1a over the number's little-endian bytes, returned as an absolute value.
@inline(__always)
func ycsbHash(_ number: UInt64) -> UInt64 {
    var hash: UInt64 = 0xcbf2_9ce4_8422_2325
    for index in 0..<8 { hash = (hash ^ (number >> UInt64(8 * index) & 0xff)) &* 0x100_0000_01b3 }
    return Int64(bitPattern: hash).magnitude
}
