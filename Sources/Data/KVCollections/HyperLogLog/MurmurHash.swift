/// Austin Appleby's MurmurHash64A, which decides the register of an element in a HyperLogLog.
func murmurHash64A(_ bytes: UnsafeRawBufferPointer, seed: UInt64) -> UInt64 {
    let multiplier: UInt64 = 0xc6a4_a793_5bd1_e995
    func mixed(_ word: UInt64) -> UInt64 { word ^ (word >> 47) }

    var hash = seed ^ (UInt64(bytes.count) &* multiplier)
    let tail = bytes.count / 8 * 8
    for offset in stride(from: 0, to: tail, by: 8) {
        let word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        hash = (hash ^ (mixed(word &* multiplier) &* multiplier)) &* multiplier
    }
    if tail < bytes.count {
        hash = (hash ^ bytes[tail...].reversed().reduce(0) { $0 << 8 | UInt64($1) }) &* multiplier
    }
    return mixed(mixed(hash) &* multiplier)
}
