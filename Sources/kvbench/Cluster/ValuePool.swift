/// Random printable characters from which values are cut, because generating each value would slow the generator down.
///
/// Values from a small pool overlap, so a block of them compresses.
struct ValuePool {
    private let bytes: [UInt8]
    private let offsetCount: UInt64

    init(offsetCount: Int, valueBytesMax: Int, seed: UInt64) {
        var filler = SplitMix(seed: seed ^ 0x76_616c_7565)
        bytes = (0..<(valueBytesMax + offsetCount)).map { _ in UInt8(0x20 + filler.next() % 95) }
        self.offsetCount = UInt64(offsetCount)
    }

    /// Writes a value as a word of a command.
    ///
    /// The upper 24 bits of `random` choose its offset.
    @inline(__always)
    func append(count: Int, random: UInt64, to queue: ByteQueue) {
        let offset = Int((random >> 40) % offsetCount)
        bytes.withUnsafeBytes { queue.append(word: UnsafeRawBufferPointer(rebasing: $0[offset..<(offset + count)])) }
    }
}
