/// An order-dependent 64-bit hash of rows, which replicas compare to detect divergence.
///
/// It is deterministic and not cryptographic. Each step mixes in 16 bytes with a folded 64 × 64 bit multiplication, as
/// in wyhash. The length is mixed in with the last bytes.
package struct ContentHash: Sendable, Equatable {
    package private(set) var value: UInt64

    /// Continues from an earlier hash value.
    package init(_ value: UInt64 = 0) { self.value = value }

    @inline(__always)
    package mutating func add(_ number: UInt64) {
        value = Self.mix(value ^ 0x9e37_79b9_7f4a_7c15, number ^ 0xd6e8_feb8_6659_fd93)
    }

    /// Mixes the given bytes and their length into the hash.
    ///
    /// This takes about two nanoseconds per 16 bytes.
    package mutating func add(_ bytes: UnsafeRawBufferPointer) {
        // Unlike `value`, a local copy can stay in a register.
        var (hash, offset) = (value, 0)
        while offset <= bytes.count &- 16 {
            hash = Self.mix(hash ^ Self.word(bytes, offset), Self.word(bytes, offset &+ 8) ^ 0xd6e8_feb8_6659_fd93)
            offset &+= 16
        }
        value = hash
        if offset <= bytes.count &- 8 {
            add(Self.word(bytes, offset))
            offset &+= 8
        }
        var tail: UInt64 = 0
        if bytes.count >= 8 {
            // Load the last eight bytes, and shift out those that are mixed in already.
            let start = bytes.count &- 8
            let mixedBits: Int = 8 &* (offset &- start)
            tail = Self.word(bytes, start) >> mixedBits
        } else {
            for byte in bytes.reversed() { tail = tail << 8 | UInt64(byte) }
        }
        add(tail)
        add(UInt64(bytes.count))
    }

    @inline(__always)
    private static func word(_ bytes: UnsafeRawBufferPointer, _ offset: Int) -> UInt64 {
        UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }

    @inline(__always)
    private static func mix(_ a: UInt64, _ b: UInt64) -> UInt64 {
        let product = a.multipliedFullWidth(by: b)
        // Add a term that depends only on `a`, so that a zero product does not erase the hash state.
        return (product.high ^ product.low) &+ (a.multipliedReportingOverflow(by: 0xff51_afd7_ed55_8ccd).partialValue)
    }
}
