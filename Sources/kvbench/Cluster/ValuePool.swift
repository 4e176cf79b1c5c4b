/// A buffer of random printable characters; each value is a slice of it.
///
/// Generating every value separately would be too slow. If the pool is small, values overlap and so compress well.
struct ValuePool {
    private let bytes: [UInt8]
    private let offsetCount: UInt64

    init(offsetCount: Int, valueBytesMax: Int, seed: UInt64) {
        var filler = SplitMix(seed: seed ^ 0x76_616c_7565)
        bytes = (0..<(valueBytesMax + offsetCount)).map { _ in UInt8(0x20 + filler.next() % 95) }
        self.offsetCount = UInt64(offsetCount)
    }

    func value(count: Int, random: UInt64) -> ArraySlice<UInt8> { bytes[offset(random)...].prefix(count) }

    @inline(__always)
    private func offset(_ random: UInt64) -> Int { Int((random >> 40) % offsetCount) }

    /// Appends a value as a bulk string.
    ///
    /// The upper 24 bits of `random` choose its offset in the pool.
    @inline(__always)
    func append(count: Int, random: UInt64, to queue: ByteQueue) {
        let offset = offset(random)
        bytes.withUnsafeBytes { queue.append(word: UnsafeRawBufferPointer(rebasing: $0[offset..<(offset + count)])) }
    }
}
