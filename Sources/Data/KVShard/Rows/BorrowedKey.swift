/// A key that points into the entry's payload instead of copying the bytes.
///
/// SAFETY: used only while the payload is borrowed; `KnownRows` is emptied before `prepare` returns.
struct BorrowedKey: Equatable {
    /// The hash seeds, which are random for each process so that clients cannot choose colliding keys.
    private static let secrets = (UInt64(truncatingIfNeeded: 1.hashValue), UInt64(truncatingIfNeeded: 2.hashValue))

    let bytes: UnsafeRawBufferPointer

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    static func == (a: Self, b: Self) -> Bool {
        guard a.bytes.count == b.bytes.count else { return false }
        guard a.bytes.baseAddress != b.bytes.baseAddress else { return true }
        // Compare from the end, because keys often share a prefix.
        var offset = a.bytes.count &- 8
        while offset > 0 {
            guard a.word(at: offset) == b.word(at: offset) else { return false }
            offset &-= 8
        }
        return a.word(at: 0) == b.word(at: 0)
    }

    /// A folded multiplication with a secret in both factors.
    ///
    /// The standard `Hasher` would account for a tenth of the cost of applying a command.
    var hash: UInt32 {
        let secrets = Self.secrets
        var state = secrets.0
        func mix(_ first: UInt64, _ second: UInt64) {
            let product = (state ^ first).multipliedFullWidth(by: secrets.1 ^ second)
            state = product.high ^ product.low
        }
        var offset = 0
        while offset < bytes.count {
            mix(word(at: offset), word(at: offset &+ 8))
            offset &+= 16
        }
        mix(secrets.0, UInt64(bytes.count))
        return UInt32(truncatingIfNeeded: state)
    }

    /// Loads eight bytes at `offset`, or the last eight bytes if fewer remain.
    ///
    /// A key shorter than eight bytes is loaded whole.
    @inline(__always)
    private func word(at offset: Int) -> UInt64 {
        guard bytes.count >= 8 else { return bytes.reduce(0) { $0 << 8 | UInt64($1) } }
        return bytes.loadUnaligned(fromByteOffset: min(offset, bytes.count &- 8), as: UInt64.self)
    }
}
